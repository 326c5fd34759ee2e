"""Runs the guide "Run a Docker image" as a reader pastes it, with a registry on loopback."""

from contextlib import closing

import pytest

from tests.cluster.test_docs import ROOT, Block, Reader
from tests.cluster.test_docs_tutorial import missing, paste, steps
from tests.images import postgres, redis
from tests.registry import Registry

PAGE = (ROOT / "docs" / "start/docker-image.md").read_text()


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_the_guide_does_what_it_says(tmp_path):
    with Registry(tmp_path, login=False) as registry, closing(Reader(tmp_path)) as reader:

        def ask(command):
            return paste(reader, tmp_path, Block("run", command))

        for version in ("18", "18.1"):
            postgres(version).push(registry, f"postgres:{version}")
        redis().push(registry, "redis:8")
        ask(f"export HOLDFAST_PLAYGROUND_REGISTRY={registry.url}")
        ask("holdfast playground up --agents 1")
        # With a directory, `holdfast run` does not try the default address.
        run = "holdfast run --directory $XDG_STATE_HOME/holdfast/playground"
        *work, (clean_up, _) = steps(PAGE)
        for block, shown in work:
            output = paste(
                reader, tmp_path, Block(block.how, block.code.replace("holdfast run", run))
            )
            print(block.code + output)
            assert not missing(shown, output)
            assert "VOLUME)" not in output
            assert "change-me" not in output
        assert "18.1" in ask("holdfast exec postgres-0 -- psql -U postgres -c 'SHOW cluster_name'")
        assert "2048 MB" in ask("holdfast volumes list")
        assert "change-me" not in ask("cat postgres.yml; holdfast settings; holdfast describe")

        warning = "keeps data in /data (VOLUME)"
        assert warning in ask("holdfast run --image redis:8 -p 6380 -- --port 6380")
        assert warning in ask("holdfast -s redis conditions --json || true")
        paste(reader, tmp_path, clean_up)
