"""Reports check results and requests cluster actions from the runner, in lines of tab-separated fields."""

import sys
import time

ENDPOINTS = [(each.split(':')[0], int(each.split(':')[1])) for each in sys.argv[1].split(',')]


def emit(*fields):
    print('\t'.join(' '.join(str(field).split()) for field in fields), flush=True)


def check(name, run):
    try:
        emit('passed', name, run())
    except Exception as error:  # any client exception fails the check
        emit('failed', name, f'{type(error).__name__}: {error}')


def request_action(what):
    emit('ask', what)
    if not sys.stdin.readline():
        sys.exit(1)


def until(holds, what, seconds=30):
    """Polls until holds() is true. Errors are retried, because each client talks to one member, which may be down."""
    end = time.monotonic() + seconds
    while True:
        try:
            if holds():
                return
        except Exception as error:
            what = f'{what}: {error}'[:300]
        if time.monotonic() > end:
            raise TimeoutError(f'timed out waiting until {what}')
        time.sleep(0.1)
