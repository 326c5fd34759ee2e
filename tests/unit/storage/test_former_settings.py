"""A new ceph.conf takes no setting away that an operator has added."""

from holdfast.agent.ceph.former_settings import with_former_settings

FORMER = """\
[global]
fsid = old
mon host = 10.0.0.1
mon_initial_members = a
# rbd_cache = true
rbd default-map options = ms_mode=secure
ms_client_mode = crc
[osd]
osd_memory_target = 1G
[client.holdfast]
keyring = /old
log_file = /var/log/a\\
b
"""
NEW = "[global]\nmon_host = 10.0.0.2\nms client mode = secure\n"


def test_only_settings_for_clients_that_the_new_file_lacks_are_kept_and_only_once(tmp_path):
    file = tmp_path / "fast.conf"
    assert with_former_settings(file, NEW) == (NEW, [])
    file.write_text(FORMER)
    text, names = with_former_settings(file, NEW)
    assert names == ["log_file", "rbd_default_map_options"]
    assert text == (
        f"{NEW}# Kept from the former file:\n[global]\nrbd default-map options = ms_mode=secure\n"
        "[client.holdfast]\nlog_file = /var/log/ab\n"
    )
    file.write_text(text)
    assert with_former_settings(file, NEW) == (text, names)
