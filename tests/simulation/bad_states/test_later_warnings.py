"""A warning that comes while another one lasts is notified, too."""

from holdfast.notify.message import Status
from tests.simulation.bad_states.of_instances import READINESS_CHECK


def test_each_new_warning_is_told_once_also_after_a_failover(operator, tmp_path):
    def told():
        return [(each.status, each.title) for each in stage.told]

    def warn(text):
        stage.world.reports.warnings[stage.task().id] = text
        stage.wait(150.0)

    with operator.stage(tmp_path) as stage:
        stage.install(task=READINESS_CHECK)
        warn("it uses 81% of its memory")
        warn("it uses 93.5% of its memory")
        assert told() == [(Status.FIRING, "db-0 of sim warns of a problem")]
        assert stage.told[0].text.count("server warns: it uses 81% of its memory") == 1
        warn("it uses 94% of its memory\nits files are GONE")
        assert told()[1:] == [(Status.FIRING, "db-0 of sim warns of another problem")]
        assert stage.told[1].text.startswith("db-0 of sim: server warns: its files are GONE\n")
        stage.restart()
        stage.wait(150.0)
        assert len(told()) == 2
        warn("it uses 94% of its memory")
        assert told()[2:] == [(Status.RESOLVED, "Resolved: db-0 of sim warns of another problem")]
        stage.world.reports.warnings.clear()
        stage.wait(150.0)
        assert told()[3:] == [(Status.RESOLVED, "Resolved: db-0 of sim warns of a problem")]
