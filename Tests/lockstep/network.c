// Carries the packets of TCP connections, with delays and partitions.
//
// A sender puts its bytes into the buffer of its peer at once, and a packet later lets the peer see them. A packet that
// a partition drops is sent again after a growing pause, so no byte is lost or reordered unless a connection is reset.

#include "world.h"

#define FIRST_BACKOFF (200 * MILLISECOND)
#define LAST_BACKOFF (3200 * MILLISECOND)

// MARK: The heap of packets

static void schedule(Packet packet) {
    if (world->packet_count == COUNT(world->packets)) give_up("too many packets are on their way");
    int index = world->packet_count++;
    for (; index > 0 && world->packets[(index - 1) / 2].time > packet.time; index = (index - 1) / 2) {
        world->packets[index] = world->packets[(index - 1) / 2];
    }
    world->packets[index] = packet;
}

static Packet take_first(void) {
    Packet *heap = world->packets, first = heap[0], last = heap[--world->packet_count];
    int index = 0;
    for (int child; (child = 2 * index + 1) < world->packet_count; index = child) {
        if (child + 1 < world->packet_count && heap[child + 1].time < heap[child].time) child++;
        if (last.time <= heap[child].time) break;
        heap[index] = heap[child];
    }
    heap[index] = last;
    return first;
}

Time next_packet_time(void) { return world->packet_count ? world->packets[0].time : NEVER; }

// MARK: Links

/// Returns the delay that faults add on the way; NEVER if they drop the packet.
static Time added_delay(Address source, Address target) {
    Time delay = 0;
    for (LinkFault *fault = world->link_faults; fault < world->link_faults + world->link_fault_count; fault++) {
        bool fits = fault->exists && (!fault->source || fault->source == source.host)
            && (!fault->target || fault->target == target.host)
            && (!fault->port || fault->port == source.port || fault->port == target.port);
        if (fits) delay = greatest(delay, fault->delay);
    }
    return delay;
}

static bool is_cut(const File *sender) {
    bool needs_answer = sender->kind == file_connecting;
    return added_delay(sender->local, sender->remote) == NEVER
        || (needs_answer && added_delay(sender->remote, sender->local) == NEVER);
}

static Time travel_time(Address source, Address target) {
    Time delay = added_delay(source, target);
    return world->latency + draw(world->latency) + (delay == NEVER ? 0 : delay);
}

EXPORT int lockstep_add_link_fault(uint32_t source, uint32_t target, uint16_t port, Time delay) {
    int index = 0;
    while (index < world->link_fault_count && world->link_faults[index].exists) index++;
    if (index == COUNT(world->link_faults)) give_up("there are too many faults of links");
    world->link_fault_count = greatest(world->link_fault_count, index + 1);
    world->link_faults[index] = (LinkFault){true, source, target, port, delay};
    return index;
}

EXPORT void lockstep_remove_link_fault(int index) {
    world->link_faults[index].exists = false;
    while (world->link_fault_count && !world->link_faults[world->link_fault_count - 1].exists) world->link_fault_count--;
}

// MARK: Connections

static Packet packet_of(const File *sender) {
    const File *peer = &world->files[sender->peer];
    int64_t position = sender->sent_ending == ending_reset ? peer->arrived : peer->written;
    return (Packet){world->now, index_of(sender), sender->serial, position, sender->sent_ending};
}

static File *listener_at(Address address) {
    for (File *file = world->files; file < world->files + world->file_count; file++) {
        bool has_host = !file->local.host || file->local.host == address.host;
        if (file->kind == file_listener && has_host && file->local.port == address.port) return file;
    }
    return NULL;
}

static void complete_handshake(File *client) {
    File *listener = listener_at(client->remote);
    if (listener) {
        File *server = new_file(file_stream, listener->process);
        server->local = client->remote;
        server->remote = client->local;
        server->peer = index_of(client);
        client->peer = index_of(server);
        enqueue(listener, index_of(server));
        notify(listener);
    }
    client->kind = listener ? file_stream : file_new_socket;
    client->error = listener ? 0 : ECONNREFUSED;
    notify(client);
}

static void receive(File *receiver, Packet packet) {
    bool has_bytes = packet.position > receiver->arrived, has_ending = packet.ending > receiver->received_ending;
    if (receiver->received_ending == ending_reset || !(has_bytes || has_ending)) return;
    receiver->arrived = greatest(receiver->arrived, packet.position);
    if (has_ending && packet.ending == ending_reset) receiver->error = receiver->received_ending ? EPIPE : ECONNRESET;
    if (has_ending) receiver->received_ending = packet.ending;
    notify(receiver);
    if (has_bytes && receiver->is_closed && receiver->sent_ending != ending_reset) {
        receiver->sent_ending = ending_reset;
        transmit(receiver);
    }
}

void transmit(File *sender) {
    Packet packet = packet_of(sender);
    if (sender->is_in_process) return receive(&world->files[sender->peer], packet);
    packet.time += travel_time(sender->local, sender->remote);
    if (sender->kind == file_connecting) packet.time += travel_time(sender->remote, sender->local);
    schedule(packet);
}

void deliver_next_packet(void) {
    Packet packet = take_first();
    File *sender = &world->files[packet.sender];
    if (sender->serial != packet.serial) return;
    if (is_cut(sender)) {
        if (sender->backoff && !packet.is_retransmission) return;
        sender->backoff = least(greatest(2 * sender->backoff, FIRST_BACKOFF), LAST_BACKOFF);
        packet.time += sender->backoff;
        packet.is_retransmission = true;
        return schedule(packet);
    }
    if (packet.is_retransmission) {
        sender->backoff = 0;
        transmit(sender);
    } else if (sender->kind == file_connecting) {
        complete_handshake(sender);
    } else {
        receive(&world->files[sender->peer], packet);
    }
}

/// The two ends of a stream are freed together, because each uses the buffer of the other.
void close_socket(File *socket) {
    while (socket->kind == file_listener && socket->taken < socket->written) {
        File *waiting = &world->files[dequeue(socket)];
        waiting->resets_at_close = true;
        close_socket(waiting);
    }
    File *peer = &world->files[socket->peer];
    if (socket->kind != file_stream) {
        *socket = (File){.kind = file_unused};
    } else if (peer->is_closed) {
        *socket = *peer = (File){.kind = file_unused};
    } else {
        socket->is_closed = true;
        socket->sent_ending = socket->resets_at_close || socket->arrived > socket->taken ? ending_reset : ending_finished;
        transmit(socket);
    }
}
