"""Plans that start by themselves: on a schedule, after growth, and after a change."""
