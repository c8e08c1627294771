// The table in the API's index that tells similar names apart.
import { linkTo, table } from './markdown.mjs'
import { membersOf, nameOf } from './members.mjs'

/** Each row has an entry, an export or one of its members, and what it is for. */
const twins = [
  ['skein', 'Cluster.backup', "Streams the cluster's state as one encrypted file, which you store yourself."],
  ['skein', 'Backups', '`cluster.backups` schedules and runs off-site backups, which also include volumes.'],
  ['skein', 'Rebuilds', '`cluster.rebuild` restores data from those off-site backups, and controls a rehearsal.'],
  ['skein', 'Services.addresses', 'Gives one URL for each published port of a service. Use it to reach a service from outside.'],
  ['skein', 'Services.endpoints', "Asks the leader for the address of each of a service's running tasks."],
  ['skein', 'Endpoints', "`peer.endpoints` reads task addresses from the peer's memory, so it also works without a leader."],
  ['skein', 'Tasks.addresses', 'Opens addresses on one node that lead to tasks on any node.'],
  ['skein/queue', 'Job', 'One attempt at a queue job, as the handler of `queue.work` receives it.'],
  ['skein', 'QueueJob', 'The stored record of a queue job, with its data and result, as `queues.job` returns it.'],
  ['skein', 'JobRun', 'A one-off task that `jobs.run` has started, with its output and exit. It has nothing to do with queues.'],
  ['skein/queue', 'AddOptions', 'The options of `queue.add`.'],
  ['skein/servers', 'AddOptions', 'The options of `addServers`.'],
  ['skein', 'ReadOptions', "The options for reading an app's state machine in a cluster."],
  ['skein/raft', 'ReadOptions', 'The options of `Raft.read`.'],
  ['skein', 'StateMachine', "An app's state that the cluster's managers replicate, through `peer.replicate`."],
  ['skein/raft', 'StateMachine', 'The state of a Raft group that you run yourself, through `Raft.open`.'],
  ['skein/raft/core', 'Storage', 'The Raft log as `RawNode` reads it. `skein/raft` exports the same type.'],
  ['skein/testing', 'Storage', 'An ordered key-value store, which `testStorage` tests.'],
  ['skein/raft/core', 'Entry', 'One entry of the Raft log. `skein/raft` exports the same type.'],
  ['skein/testing', 'Entry', 'One key of that key-value store, with its value.'],
  ['skein', 'BuildSettings', 'The settings of an image build, as `docker build` has them.'],
  ['skein/compose', 'BuildSettings', "What a stack file's `build` key says."],
]

export function twinsSection(items, complain) {
  const rows = twins.flatMap(([entry, path, meaning]) => {
    const [name, member] = path.split('.')
    const item = items.find(({ exports }) => exports.some((each) => each.entry === entry && each.name === name))
    if (item === undefined || (member !== undefined && !membersOf(item.declarations).map(nameOf).includes(member))) {
      complain(`scripts/reference/twins.mjs names ${path}, which ${entry} does not have`)
      return []
    }
    const location = member === undefined ? item : { area: item.area, heading: path }
    return [[linkTo(location, path, 'api.md'), `\`${entry}\``, meaning]]
  })
  return [
    '## Similar names',
    'These names look alike, but do different jobs. Some types even share a name, and differ in where you import them from.',
    table(['name', 'import from', 'what it is for'], rows),
  ]
}
