#!/usr/bin/env python3
"""Prints when cronsim, which follows Debian's cron, runs some schedules in the year 2026.

`make schedules RECORD=1` stores the output for the orchestrator's tests. It needs the packages cronsim and tzdata.
"""

from datetime import datetime, timedelta, timezone
from importlib.metadata import version
from itertools import groupby, takewhile
from zoneinfo import ZoneInfo, reset_tzpath

from cronsim import CronSim

BEGIN = datetime(2026, 1, 1, tzinfo=timezone.utc)
DAYS = 365
MINUTES_PER_DAY = 24 * 60
# Lord Howe moves its clocks by half an hour, Santiago at midnight, and Nuuk to midnight.
ZONES = ["Europe/Paris", "America/New_York", "Australia/Lord_Howe", "America/Santiago", "America/Nuuk"]
SCHEDULES = ["30 2 * * *", "0 0 * * *", "15,45 1,2,23 * * *", "30 0 1 * *", "10 * * * *", "*/20 0-2 * * *"]


def at(minute: int) -> datetime:
    return BEGIN + timedelta(minutes=minute)


def jumps(zone: ZoneInfo) -> list[int]:
    """Returns the minutes of the year at which the clocks of a zone are changed."""
    step = 30
    minutes = range(0, DAYS * MINUTES_PER_DAY, step)
    return [it for it in minutes if at(it).astimezone(zone).utcoffset() != at(it - step).astimezone(zone).utcoffset()]


def runs(schedule: str, zone: ZoneInfo) -> list[int]:
    """Returns the minutes of the year at which a schedule runs."""
    times = CronSim(schedule, BEGIN.astimezone(zone))
    minutes = ((time - BEGIN) // timedelta(minutes=1) for time in times)
    return list(takewhile(lambda minute: minute < DAYS * MINUTES_PER_DAY, minutes))


def print_days(minutes: list[int]) -> None:
    """Prints one line for each series of days that have the same times."""
    days: list[list[int]] = [[] for _ in range(DAYS)]
    for minute in minutes:
        days[minute // MINUTES_PER_DAY].append(minute % MINUTES_PER_DAY)
    for times, series in groupby(days):
        print(f"{len(list(series))}:", *times)


def main() -> None:
    # The package's database has a known version, unlike the machine's.
    reset_tzpath([])
    print(f"Recorded by tests/scripts/record-cron-times.py, from cronsim {version('cronsim')}", end=" ")
    print(f"with tzdata {version('tzdata')}.")
    print("Each paragraph has a schedule, the minutes of 2026 at which its clocks jump, and lines with")
    print("a number of days and the minutes of each of them at which it runs. All count in UTC.")
    for name in ZONES:
        zone = ZoneInfo(name)
        for schedule in SCHEDULES:
            print(f"\nCRON_TZ={name} {schedule}")
            print(*jumps(zone))
            print_days(runs(schedule, zone))


if __name__ == "__main__":
    main()
