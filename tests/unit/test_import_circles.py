"""No module imports itself through others, not even within a function or only for types."""

from graphlib import TopologicalSorter

import grimp


def test_the_modules_can_be_put_in_order():
    packages = "holdfast", "holdfast_executor", "holdfast_cli", "holdfast_playground"
    graph = grimp.build_graph(*packages, cache_dir=None)
    imports = {name: graph.find_modules_directly_imported_by(name) for name in graph.modules}
    order = list(TopologicalSorter(imports).static_order())  # its error names the circle
    assert order.index("holdfast.core.core") < order.index("holdfast.daemon.main")
