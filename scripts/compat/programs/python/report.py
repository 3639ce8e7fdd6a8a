"""Reports check results and requests cluster actions from the runner, in lines of tab-separated fields."""

import sys
import time

ENDPOINTS = [(endpoint.split(':')[0], int(endpoint.split(':')[1])) for endpoint in sys.argv[1].split(',')]


def emit(*fields):
    print('\t'.join(' '.join(str(field).split()) for field in fields), flush=True)


def check(name, run):
    try:
        emit('passed', name, run())
    except Exception as error:  # any client exception fails the check
        emit('failed', name, f'{type(error).__name__}: {error}')


def request_action(action):
    emit('ask', action)
    if not sys.stdin.readline():
        sys.exit(1)


def wait_until(condition, description, seconds=30):
    """Polls until condition() is true. Errors are retried, because each client talks to one member, which may be down."""
    end = time.monotonic() + seconds
    while True:
        try:
            if condition():
                return
        except Exception as error:
            description = f'{description}: {error}'[:300]
        if time.monotonic() > end:
            raise TimeoutError(f'timed out waiting until {description}')
        time.sleep(0.1)
