"""`scenes.py SCENE SERVER` uses etcd through Debian's python3-etcd3, and prints what it saw as JSON.

SERVER is JSON too: the URLs `plain` and `secure`, and the files `ca`, `cert` and `key`.
"""

import io
import json
import queue
import sys
from urllib.parse import urlsplit

import etcd3
import grpc
from etcd3 import etcdrpc

TIMEOUT_SECONDS = 120
SERVER = json.loads(sys.argv[2])


def connect(url=SERVER['plain'], **options):
    return etcd3.client(urlsplit(url).hostname, urlsplit(url).port, timeout=TIMEOUT_SECONDS, **options)


def log_in(user, word):
    """gRPC refuses to send the library's token without TLS."""
    files = {'ca_cert': SERVER['ca'], 'cert_cert': SERVER['cert'], 'cert_key': SERVER['key']}
    return connect(SERVER['secure'], user=user, password=word, **files)


def refusal(action):
    try:
        action()
    except grpc.RpcError as error:
        return f'{error.code().name} {error.details()}'
    return 'not refused'


def listen(client, prefix, **options):
    """Returns a function that waits for the next events of a prefix, and the id of the watch."""
    heard = queue.Queue()

    def hear(answer):
        for event in [answer] if isinstance(answer, Exception) else answer.events:
            heard.put(event)

    def describe(event):
        if isinstance(event, Exception):
            return [type(event).__name__]
        return [type(event).__name__, event.key, event.prev_value, event.value]

    watch = client.add_watch_prefix_callback(prefix, hear, **options)
    return lambda count: [describe(heard.get(timeout=TIMEOUT_SECONDS)) for _ in range(count)], watch


def keys(client):
    for name in 'bca':
        client.put(f'keys/{name}', name * 2)
    large = b'large' * 200_000
    packing = connect(grpc_options=[('grpc.default_compression_algorithm', int(grpc.Compression.Gzip))])
    packing.put('large', large)
    return {
        'newestFirst': [value for value, _ in client.get_prefix('keys/', sort_order='descend', sort_target='create')],
        'sentWithGzip': client.get('large')[0] == large,
        'tooLarge': refusal(lambda: client.put('huge', b'x' * 1_600_000)),
        'deleted': client.delete_prefix('keys/').deleted,
    }


def transaction(client):
    ops = client.transactions

    def swap(old, new):
        succeeded, answers = client.transaction(
            compare=[ops.value('txn') == old, ops.version('txn') > 0],
            success=[ops.put('txn', new), ops.get('txn')],
            failure=[ops.get('txn')],
        )
        return [succeeded, answers[-1][0][0]]

    return {
        'created': [client.put_if_not_exists('txn', value) for value in 'ab'],
        'swapped': [swap('a', 'b'), swap('a', 'c')],
        'twice': refusal(lambda: client.transaction([], [ops.put('txn', '1'), ops.put('txn', '2')], [])),
    }


def watch(client):
    live, watch_id = listen(client, 'watch/', prev_kv=True)
    first = client.put('watch/a', '1').header.revision
    last = client.put('watch/a', '2').header.revision
    client.delete('watch/a')
    seen = {'live': live(3)}
    client.cancel_watch(watch_id)
    seen['past'] = listen(client, 'watch/', start_revision=last)[0](2)
    client.compact(last, physical=True)
    seen['compacted'] = listen(client, 'watch/', start_revision=first)[0](1)
    return seen


def lease(client):
    events, _ = listen(client, 'lease/')
    long, short = client.lease(600), client.lease(3)
    client.put('lease/short', 'x', lease=short)
    client.put('lease/long', 'x', lease=long)
    seen = {'granted': long.granted_ttl, 'keys': list(long.keys), 'renewed': long.refresh()[0].TTL}
    seen['expired'] = events(3)[2]
    seen['gone'] = [short.remaining_ttl, short.refresh()[0].TTL]
    long.revoke()
    seen['revoked'] = events(1)[0]
    return seen


def lock(client):
    # With tenacity 8, which Debian has, the library raises a TypeError when it would wait. So the rival only tries.
    one, other = client.lock('lock'), connect().lock('lock')
    return [one.acquire(), other.acquire(timeout=0), one.release(), other.acquire(timeout=0), one.is_acquired()]


def election(client):
    """The library has no elections, so this calls the server's Election service over its channel.

    It lacks the messages too. Each wanted one has a field 2, which a message that it has can read or write.
    """

    def call(method):
        return client.channel.unary_unary(f'/v3electionpb.Election/{method}')

    def leader_value(answer):
        return etcdrpc.PutResponse.FromString(answer).prev_kv.value

    def campaign(value):
        lease_field = etcdrpc.LeaseGrantRequest(ID=client.lease(600).id).SerializeToString()
        return field(1, b'chair') + lease_field + field(3, value)

    def leader_key(answer):
        return field(1, etcdrpc.PutRequest.FromString(answer).value)

    name = field(1, b'chair')
    seen = {'empty': refusal(lambda: call('Leader')(name, TIMEOUT_SECONDS))}
    first = leader_key(call('Campaign')(campaign(b'first'), TIMEOUT_SECONDS))
    observed = client.channel.unary_stream('/v3electionpb.Election/Observe')(name, TIMEOUT_SECONDS)
    seen['observed'] = [leader_value(next(observed))]
    queued, _ = listen(client, 'chair/')
    second = call('Campaign').future(campaign(b'second'), TIMEOUT_SECONDS)
    queued(1)
    call('Proclaim')(first + field(2, b'still first'), TIMEOUT_SECONDS)
    seen['observed'].append(leader_value(next(observed)))
    seen['secondWaited'] = not second.done()
    call('Resign')(first, TIMEOUT_SECONDS)
    second.result()
    seen['observed'].append(leader_value(next(observed)))
    seen['deposed'] = refusal(lambda: call('Proclaim')(first + field(2, b'again'), TIMEOUT_SECONDS))
    return seen


def field(number, content):
    """Encodes a field of protobuf that holds fewer than 128 bytes."""
    return bytes([number << 3 | 2, len(content)]) + content


def maintenance(client):
    snapshot = io.BytesIO()
    client.snapshot(snapshot)
    client.defragment()
    return {
        'members': sorted(member.name for member in client.members),
        'leaderIsMember': client.status().leader is not None,
        'alarms': list(client.list_alarms()),
        'snapshotEndsWithHash': len(snapshot.getvalue()) % 512 == 32,
    }


def password(client):
    auth = etcdrpc.AuthStub(client.channel)
    for name in ['root', 'app']:
        auth.UserAdd(etcdrpc.AuthUserAddRequest(name=name, password=f'word of {name}'))
        auth.RoleAdd(etcdrpc.AuthRoleAddRequest(name=name))
        auth.UserGrantRole(etcdrpc.AuthUserGrantRoleRequest(user=name, role=name))
    permission = {'permType': 'READWRITE', 'key': b'app/', 'range_end': b'app0'}
    auth.RoleGrantPermission(etcdrpc.AuthRoleGrantPermissionRequest(name='app', perm=permission))
    auth.AuthEnable(etcdrpc.AuthEnableRequest())
    app = log_in('app', 'word of app')
    events, _ = listen(app, 'app/')
    app.put('app/key', '1')
    return {
        'own': events(1),
        'foreign': refusal(lambda: app.put('other', '1')),
        'nobody': refusal(lambda: client.get('app/key')),
        'wrong': refusal(lambda: log_in('app', 'wrong')),
    }


SCENES = {scene.__name__: scene for scene in [keys, transaction, watch, lease, lock, election, maintenance, password]}
print(json.dumps(SCENES[sys.argv[1]](connect()), default=bytes.decode))
