"""The published releases. CONTRIBUTING.md says when one is added."""

from dataclasses import dataclass

from holdfast.releases import BASE_FORMAT


@dataclass(frozen=True)
class Release:
    """A release, the commit it was made from, and the format of the records that it writes."""

    version: str
    commit: str
    format: int

    @property
    def is_converted(self):
        """Whether this code converts its records, so that going back needs `--roll-back`."""
        return self.format < BASE_FORMAT

    def __str__(self):
        return self.version


RELEASES = (
    Release("0.1.0", "b43c6fb73e87cd909897208a71f9f56473a4ed5c", 1),
    Release("0.2.0", "c58f4316d64666266b73de75d603451df224791c", 2),
    Release("0.3.0", "ff40fc4e95c6933137079ada7783057386e4d209", 3),
    Release("0.4.0", "cdc8d040591cce9b32b02cc922a37ab0c1e92362", 4),
    Release("0.5.0", "d7bd96e8154ef4e00ea5eb4ece1def173ec81e9a", 5),
    Release("0.6.0", "36eb3388b060ea69db28d386eb5a4c58117a2ebf", 5),
    Release("0.7.0", "a4993603c84ac48d5d5fd6221b3a359586383c56", 5),
    Release("0.8.0", "1b340791987e132ce15226ea4efd9e8f31a58218", 5),
    Release("0.9.0", "b28a4a7ea02227bc63c5be06f878c8983f03e469", 5),
    Release("0.10.0", "e7467ca8ea8058d25e3254ecf604e86fc559d59c", 6),
    Release("0.11.0", "893b16df203e514529fd54de98cb0219e1eaf7eb", 7),
    Release("0.11.1", "bba007eae7d5191e2879636239d591fe0aa772a2", 7),
    Release("0.12.0", "fac026005d7e1996edf2ab8cf779fa2afbd2a042", 8),
    Release("0.13.0", "9f702f8c06fafaa088d949f53bae909b94162d74", 9),
    Release("0.13.1", "b922ef5b2c2c08e222a9e121531a3d64e261b1ce", 9),
    Release("0.14.0", "f3769ffc680df2883a3b205726a757b866ad9782", 10),
    Release("0.15.0", "39da44857fcbc6727bf46a7af136f2922863598e", 11),
    Release("0.16.0", "eb3051f0d5863fbc13ba994466c9c8fcda9be8e5", 11),
    Release("0.16.1", "5ccad844ec209dbec13b2791d6662d34fac9213d", 11),
    Release("0.16.2", "f21646f36198601552d02883bd2b89c62d03e4e5", 11),
    Release("0.16.3", "cdf207f526d6cdeebcb798b7bb6f0a275aa1b850", 11),
    Release("0.16.4", "b17d6427b3831cae89f5ae1b6d11debcdcd5bf22", 11),
    Release("0.17.0", "57c7064419a987ea6d337e40ac79b613903bd230", 12),
)
"""Oldest first."""

LATEST = RELEASES[-1]
ONE_OF_EACH_FORMAT = tuple({release.format: release for release in RELEASES}.values())
"""The last release of each format. So it ends with the latest."""

BY_VERSION = {release.version: release for release in RELEASES}
