/**
 * Applies each user action in the Raft lab (an interactive teaching page) to the simulated cluster, and logs it as an annotation.
 * An impossible action only logs the reason. A "line" is the network connection between two servers, and a "flight" is a message
 * in transit.
 *
 * `cluster.drive` gives a server's Raft core one input, and returns false if the core refuses it. `settings.off` lists the rules
 * of Raft that the user has disabled. An annotation may cite a section of the Raft paper or thesis. Its `breach` names a rule
 * that is being violated, and `isKey` makes the presenting mode pause there.
 */
import { randomBelow } from '../../base/random.js'
import type { LabCluster } from './cluster.js'
import { type ExplanationFlags, namesOf } from './explain.js'
import { type LabAction, type ScriptVerb, serversMax, serversMin } from './link.js'
import { titleOf } from './message-names.js'
import { delayMs, type InFlightMessage } from './network.js'
import { diskMs, electionTick, type LabServer } from './server.js'

type Handler = (cluster: LabCluster, ...args: number[]) => void

const encoder = new TextEncoder()

export function performLabAction(cluster: LabCluster, { verb, args }: LabAction): void {
  handlers[verb](cluster, ...args)
}

const handlers: Record<ScriptVerb, Handler> = {
  crash: onServer('crashes and keeps only its disk', losingMemory('crash')),
  restart: onServer('restarts from its disk', losingMemory('restart')),
  wipe: onServer('restarts with an erased disk, which Raft does not allow', losingMemory('wipe'), { breach: 'disk' }),
  pause: onRunning('is paused: its clock stops and its messages queue up', (server) => {
    server.power = 'paused'
  }),
  resume: onServer('resumes', (server) => {
    server.power = 'up'
  }),
  slow: onServer(`now takes ${diskMs.slow} ms for a disk write`, (server) => {
    server.diskSpeed = 'slow'
  }),
  fast: onServer(`now takes ${diskMs.fast} ms for a disk write`, (server) => {
    server.diskSpeed = 'fast'
  }),
  timeout: onRunning('is told to time out', (server, cluster) => cluster.drive(server, (node) => node.campaign())),
  propose: onRunning('receives a write from a client', (server, cluster) => {
    const request = cluster.client.send(server.id, 'write')
    if (!cluster.drive(server, (node) => node.propose(encoder.encode(request.write)))) cluster.client.fail(request, 'refused')
  }),
  read: onRunning('receives a read from a client', read),
  snapshot: onRunning('is told to take a snapshot', (server, cluster) =>
    cluster.annotate(
      `S${server.id} ${server.compact() ? 'replaces its applied entries with a snapshot' : 'has nothing to compact'}.`,
      '§7',
    ),
  ),
  transfer: onServer('is chosen as the next leader', ({ id }, cluster) => {
    if (cluster.leader === undefined) cluster.annotate('There is no leader that could hand over.')
    else cluster.drive(cluster.leader, (node) => node.transferLeader(id))
  }),
  add(cluster) {
    if (cluster.servers.size >= serversMax) cluster.annotate(`The lab holds at most ${serversMax} servers.`)
    else changeMembers(cluster, 'l', () => cluster.addServer())
  },
  promote: onServer('is proposed as a voter', ({ id }, cluster) => changeMembers(cluster, 'v', () => id)),
  remove: onServer('is proposed for removal', ({ id }, cluster) => {
    const view = cluster.leader?.view()
    const pending = view?.log.slice(view.applied.length).map(({ removes }) => removes)
    const mayOverlap = cluster.settings.off.includes('one-change')
    const remaining = view?.conf.voters.filter((voter) => voter !== id && !(mayOverlap && pending?.includes(voter)))
    if (remaining !== undefined && remaining.length < serversMin) cluster.annotate(`The lab keeps at least ${serversMin} voters.`)
    else changeMembers(cluster, 'r', () => id)
  }),
  cut(cluster, a, b) {
    cluster.network.cut(a, b)
    cluster.annotate(`The line between S${a} and S${b} is cut.`)
  },
  block(cluster, from, to) {
    cluster.network.block(from, to)
    cluster.annotate(`Messages from S${from} to S${to} are now lost.`)
  },
  mend(cluster, a, b) {
    cluster.network.mend(a, b)
    cluster.annotate(`The line between S${a} and S${b} works again.`)
  },
  split(cluster, ...group) {
    const others = [...cluster.servers.keys()].filter((id) => !group.includes(id))
    for (const a of group) for (const b of others) cluster.network.cut(a, b)
    cluster.annotate(`A partition separates ${namesOf(group)} from the others.`)
  },
  join(cluster, ...group) {
    const others = [...cluster.servers.keys()].filter((id) => !group.includes(id))
    for (const a of group) for (const b of others) cluster.network.mend(a, b)
    cluster.annotate(`The lines between ${namesOf(group)} and the others work again.`)
  },
  heal(cluster) {
    cluster.network.heal()
    cluster.annotate('All lines work again.')
  },
  drop: onFlight('dropped', (flight, cluster) => cluster.endFlight(flight, 'lost')),
  delay: onFlight(`delayed by ${delayMs} ms`, (flight, { network, nowMs }) => network.delay(flight, nowMs)),
  double: onFlight('doubled', ({ message }, { network, nowMs }) => network.send(message, nowMs)),
  hold(cluster) {
    cluster.areTimersHeld = true
    cluster.annotate('Election timers are held: a server times out only when told to.')
  },
  release(cluster) {
    cluster.areTimersHeld = false
    for (const { node } of cluster.servers.values()) {
      if (node.raft.state === 'StateLeader') continue
      node.raft.electionElapsed = 0
      node.setRandomizedElectionTimeout(electionTick + randomBelow(node.raft.options.random, electionTick))
    }
    cluster.annotate('Election timers run again.')
  },
}

function losingMemory(how: 'crash' | 'restart' | 'wipe') {
  return (server: LabServer, { client }: LabCluster): void => {
    server[how]()
    client.abandon(server.id)
  }
}

function read(server: LabServer, cluster: LabCluster): void {
  const { raft } = server.node
  const request = cluster.client.send(server.id, 'read')
  const who = `S${server.id}`
  if (raft.lead === 0) {
    cluster.annotate(`${who} cannot serve the read: it knows no leader.`, 'thesis §6.2')
    cluster.client.fail(request, 'refused')
  } else if (raft.lead !== server.id) cluster.annotate(`${who} holds the read and asks S${raft.lead} for its commit index.`, '§8')
  else if (!raft.committedInCurrentTerm())
    cluster.annotate(`${who} holds the read until an entry of its own term is committed.`, '§8')
  else if (!cluster.settings.off.includes('quorum-read'))
    cluster.annotate(`${who} holds the read and waits for a majority to confirm that it still leads.`, '§8', { isKey: true })
  cluster.drive(server, (node) => node.readIndex(encoder.encode(`${request.id}`)))
}

function onServer(label: string, action: (server: LabServer, cluster: LabCluster) => void, marks?: ExplanationFlags): Handler {
  return (cluster, id) => {
    const server = cluster.servers.get(id)
    if (server === undefined) cluster.annotate(`There is no server S${id}.`)
    else {
      cluster.annotate(`S${id} ${label}.`, undefined, marks)
      action(server, cluster)
    }
  }
}

function onRunning(label: string, action: (server: LabServer, cluster: LabCluster) => void): Handler {
  return (cluster, id) => {
    if (cluster.servers.get(id)?.power === 'up') onServer(label, action)(cluster, id)
    else cluster.annotate(`S${id} is not running.`)
  }
}

function onFlight(label: string, action: (flight: InFlightMessage, cluster: LabCluster) => void): Handler {
  return (cluster, id) => {
    const flight = cluster.network.flights.get(id)
    cluster.annotate(
      flight === undefined ? `Message ${id} is not under way.` : `${titleOf(flight.message)} (message ${id}) is ${label}.`,
    )
    if (flight !== undefined) action(flight, cluster)
  }
}

/** Proposes a membership change: `l` adds a learner, `v` makes a voter, and `r` removes a member. */
function changeMembers(cluster: LabCluster, type: 'l' | 'v' | 'r', member: () => number): void {
  const { leader } = cluster
  if (leader === undefined) {
    cluster.annotate('A change of members needs a leader.', 'thesis §4.1')
    return
  }
  if (leader.node.raft.pendingConfIndex > leader.node.raft.log.applied) {
    if (!cluster.settings.off.includes('one-change')) {
      cluster.annotate(
        `S${leader.id} allows one change of members at a time, and an earlier one may be pending.`,
        'thesis §4.1',
        {
          isKey: true,
        },
      )
      return
    }
    cluster.annotate(`S${leader.id} starts a change of members without waiting for the previous one.`, 'thesis §4.1', {
      breach: 'one-change',
    })
  }
  cluster.drive(leader, (node) => node.proposeConfChange({ changes: [{ type, nodeId: member() }] }))
}
