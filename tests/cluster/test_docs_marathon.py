"""Runs the guide "From Marathon" as a reader pastes it, with a registry on loopback."""

import pytest

from holdfast_playground.spec import ClusterSpec
from tests.cluster.test_docs import ROOT, Block, Reader, blocks
from tests.cluster.test_docs_tutorial import paste
from tests.images import postgres
from tests.images.apps import needs_images, running_site

PAGE = (ROOT / "docs" / "install/marathon.md").read_text()
DUMP = "CREATE TABLE orders (item text);\nCOPY orders FROM stdin;\nanchor\n\\.\n"


@needs_images
@pytest.mark.slow
@pytest.mark.timeout(600)
def test_the_guide_does_what_it_says(tmp_path):
    reader = Reader(tmp_path)

    def ask(command, how="run"):
        return paste(reader, tmp_path, Block(how, command))

    (tmp_path / "dump.sql").write_text(DUMP)
    with running_site(tmp_path, ClusterSpec(agents=1, agent_disk_mb=4096)) as site:
        for version in ("18", "18.1"):
            postgres(version).push(site.registry, f"postgres:{version}")
        ask(f"holdfast context add prod --url {site.scheduler.url}")
        for block in blocks(PAGE):
            print(block.code + paste(reader, tmp_path, block))
        psql = "holdfast exec postgres-0 -- psql -U postgres"
        assert "18.1" in ask(
            f"{psql} -c 'TABLE orders' -c 'SHOW cluster_name'", "run until: anchor"
        )
        assert "1024 MB" in ask("holdfast volumes list")
        variables = ask("holdfast exec postgres-0 -- sh -c 'echo $HOST:$PORT0:$PORT_SQL'")
        assert f"{site.cluster.agents[0].ip}:5432:5432" in variables
