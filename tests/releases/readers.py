"""The present reader and writer of each kind of record."""

import json

from holdfast.codec import Codec
from holdfast.core.records import (
    adoption,
    backup_runs,
    backups,
    drills,
    encode,
    framework_ids,
    journal,
    leading,
    maintenance,
    moves,
    overrides,
    policy,
    replacements,
    replicated,
    revisions,
    scheduler_starts,
    sizes,
    triggers,
    uninstall,
)
from holdfast.core.roles.records import elections_to_json, stored_elections
from holdfast.core.updates.file_commands import file_commands_to_json, stored_file_commands
from holdfast.core.updates.kept_settings import SettingsRecord, settings_to_json
from holdfast.notify.incidents import INCIDENT
from holdfast.notify.message import NOTIFICATION
from holdfast.secrets.sealing import STORED_KEY
from holdfast.service import encode as definitions
from holdfast.service.hosted import HOSTED
from holdfast.state import store

_CODECS = {
    "backup-results/": backup_runs.INSTANCE_RESULTS_CODEC,
    "backup-runs/": backup_runs.RUN_LOG_CODEC,
    "commands/": journal.JOURNAL_ENTRY_CODEC,
    "cordons/": maintenance.CORDON_CODEC,
    "definition": HOSTED,
    "drills/": drills.DRILL_RUN_CODEC,
    "framework": framework_ids.FRAMEWORK_IDS_CODEC,
    "incidents/": INCIDENT,
    "intents/": encode.INTENT_CODEC,
    "journal/": journal.JOURNAL_ENTRY_CODEC,
    "keys/": STORED_KEY,
    "notifications/": NOTIFICATION,
    "recovery": replacements.REPLACEMENT_HISTORY_CODEC,
    "revisions/": revisions.REVISION_CODEC,
    "uninstall/": uninstall.HELD_RESERVATION_CODEC,
    "uninstalling": uninstall.UNINSTALLING_CODEC,
    "update-order": leading.UPDATE_ORDER_CODEC,
    "windows/": maintenance.WINDOW_CODEC,
}
READERS = {kind: (codec.from_json, codec.to_json) for kind, codec in _CODECS.items()} | {
    "adoption": (adoption.ADOPTION_CODEC.from_json, adoption.adoption_to_json),
    "backups/": (backups.backup_from_json, backups.backup_to_json),
    "configs/": (definitions.from_json, definitions.to_json),
    "evacuations/": (moves.EVACUATION_CODEC.from_json, moves.evacuation_to_json),
    "file-commands": (lambda r: stored_file_commands({"file-commands": r}), file_commands_to_json),
    "moves/": (moves.move_from_json, moves.move_to_json),
    "plans/": (overrides.OVERRIDES_CODEC.from_json, overrides.overrides_to_json),
    "pods/": (encode.pod_from_json, encode.pod_to_json),
    "policy": (policy.POLICY_TEXT_CODEC.from_json, policy.policy_to_json),
    "replicated/": (replicated.REPLICATED_VOLUME_CODEC.from_json, replicated.volume_to_json),
    "retired/": (encode.retired_from_json, encode.retired_to_json),
    "roles": (lambda r: stored_elections({"roles": r}), elections_to_json),
    "settings": (Codec(SettingsRecord).from_json, settings_to_json),
    "sizes": (sizes.sizes_from_json, sizes.sizes_to_json),
    "starts/": (scheduler_starts.start_from_json, scheduler_starts.start_to_json),
    "switchovers": (leading.SWITCHOVER_LOG_CODEC.from_json, leading.switchovers_to_json),
    "triggers/": (triggers.TRIGGER_RECORD_CODEC.from_json, triggers.triggers_to_json),
}

WITHOUT_READER = {
    *("certificate-authority", "deployed", "files/", "given-up", "leaders", "multi", "paused/"),
    *("selected", "shared-secrets", "target"),
}
"""The code takes their few keys directly, and the authority needs its state key."""

_BESIDE = {"commands/": "service", "uninstalling": "many"}
"""Keys that the framework stores beside those of the codec."""


def rewritten(kind, record):
    """Return the record after the present code has read it and written it again."""
    read, write = READERS[kind]
    beside = {key: value for key, value in record.items() if key == _BESIDE.get(kind)}
    return json.loads(store.encode(write(read(record)))) | beside
