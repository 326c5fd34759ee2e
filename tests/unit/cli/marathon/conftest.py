import json

import pytest
from click.testing import CliRunner

from holdfast.service.load import load
from holdfast_cli.main import main


class Importer:
    """Runs `holdfast import` in a folder. The scheduler's URL is never asked."""

    def __init__(self, folder):
        self.file, self.made, self.output = folder / "app.json", folder / "made", ""

    def type(self, *words, **variables):
        result = CliRunner(env=variables).invoke(
            main, ["--url=http://127.0.0.1:1", *map(str, words)], catch_exceptions=False
        )
        self.output = result.output
        return result.exit_code

    def run(self, document):
        self.file.write_text(json.dumps(document, indent=1))
        return self.type("import", self.file, self.made)

    def load(self, **settings):
        return load(self.made / "svc.yml", settings)

    def service(self, document, **settings):
        assert self.run(document) == 0, self.output
        return self.load(**settings)

    def pod(self, document, **settings):
        (pod,) = self.service(document, **settings).pods
        return pod

    def refusal(self, document):
        assert self.run(document) == 9, self.output
        assert not self.made.exists()
        return self.output


@pytest.fixture
def importer(tmp_path):
    return Importer(tmp_path)
