"""Stands in for the Mesos master in tests of the engine and of the core."""

from holdfast.mesos.channel import SENT


class MadeUpMaster:
    """The engine's `Master`. It takes each call by itself, and keeps no event back."""

    def call(self, message):
        return SENT

    def call_all(self, messages):
        return map(self.call, messages)

    def teardown(self):
        raise AssertionError("nothing is torn down here")

    def update_framework(self):
        return SENT

    def framework_update(self):
        return self.update_framework

    def has_unread(self):
        return False

    def silence(self):
        return 0.0
