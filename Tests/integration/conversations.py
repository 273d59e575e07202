"""Several clients that take turns, so that two servers can be compared message by message."""

from wire import command


def conversation(node, version, steps):
    """Runs steps of the form (client name, command or None, number of replies to read), and returns all replies.

    The last element of the result has a flag for each client: whether no further bytes have arrived.
    """
    clients, seen = {}, []
    try:
        for name, words, count in steps:
            if name not in clients:
                clients[name] = node.wire()
                if version == 3:
                    clients[name].call("HELLO", "3")
            if words:
                clients[name].send(command(*words.split()))
            replies = [clients[name].read() for _ in range(count)]
            seen.append((name, words, [(type(reply), reply) for reply in replies]))
        seen.append([client.is_quiet(0.05) for client in clients.values()])
    finally:
        for client in clients.values():
            client.close()
    return seen
