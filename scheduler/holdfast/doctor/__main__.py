"""Runs the doctor from the scheduler's PEX, with PEX_MODULE=holdfast.doctor."""

from holdfast.doctor.command import doctor

if __name__ == "__main__":
    doctor(prog_name="holdfast doctor")
