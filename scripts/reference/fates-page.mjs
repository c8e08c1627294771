// The page of what each operation does to each kind of data, from the table that skein itself decides by.
import { dataOperations, fateOf, placeKinds } from '../../dist/lib/model/data/fates.js'

const kinds = {
  volume: 'a named volume, a writable upload, or a VOLUME that you have bound',
  directory: 'a writable path that skein creates, such as `./data`',
  image: "an [image's VOLUME](../guides/task-data.md) at which nothing is mounted",
  database: 'such a VOLUME of a single replica, if it holds a database',
  inner: 'a VOLUME inside a named volume or a created path',
  anonymous: 'a volume without a name',
  'compose-anonymous': 'the same in [Compose mode](../guides/compose-mode.md)',
  host: 'a writable path of the host, such as `/srv/media`',
  'read-only-host': 'a read-only path of the host',
  project: "a read-only file or folder in a Compose stack's project directory",
  upload: 'a read-only [upload](../guides/files.md), which skein sends again',
  'per-node': 'a mount of a global service, or a volume whose name depends on the node or the task',
  shared: 'a mount with `shared`',
  network: 'a volume with another driver or with `driverOptions`, such as NFS',
  process: 'the folder of a process with `files`',
  system: 'a socket, a device, or the clock of the host',
  scratch: 'a tmpfs, or a read-only anonymous volume',
  unknown: 'the VOLUME paths of an image that no responding node knows',
}

const sections = {
  'Deploys and scaling': {
    restart: 'the task exits and is restarted',
    update: 'a stop-first update, or a rollback',
    'start-first': 'an update with `order: start-first`',
    remount: 'a deploy mounts something else at the path',
    stop: 'a stop, a scale to 0, or sleep',
    'scale-down': 'a scale that removes this replica and keeps others',
  },
  Nodes: {
    reboot: 'a graceful [shutdown](../guides/patching.md#rebooting-a-server) of the host',
    drain: '`skein node drain`',
    move: '`skein node drain --move-volumes`',
    failover: 'the node dies, or is removed',
  },
  'Removal and backups': {
    remove: 'the service is removed, pruned or renamed',
    purge: '`skein namespace rm --purge`',
    snapshot: "a scheduled [snapshot](../guides/volume-snapshots.md) of the service's data",
    backup: 'an [off-site backup](../guides/backup.md), and so a rebuild',
  },
}

const head = `# What happens to data

<!-- Generated from lib/model/data/fates.ts by \`npm run reference\`. -->

These tables say what each operation does to each kind of storage. skein decides by the same tables, and \`cluster.volumes.plan\` applies them to your services. [Data outside named volumes](../guides/task-data.md) has the commands.

| Fate | Meaning |
| --- | --- |
| kept | The next task sees the data, or the snapshot or backup holds it. After a removal, it stays on its node. |
| moved | It is copied to the task's next node. |
| waits | The task waits for the data's node. A deploy that would hide the data is rejected. |
| left behind | It stays where it is. The next task or the backup lacks it, and skein says so. The API calls this \`named\`. |
| retired | It is kept for [a limited time](limits.md#history-and-tools), and can be [restored](../guides/task-data.md#restore-a-retired-volume). |
| erased | It is deleted. |

A task that cannot leave its node, because of other bound data or a constraint, waits at a drain or failover. A drain after which a task waits, or lacks the files of a volume or a host path, needs \`--force\`. A container's own file system is erased, unless Compose mode [reuses the container](../guides/compose-mode.md#container-reuse).`

export function fatesPage(complain) {
  const described = Object.values(sections).flatMap(Object.keys)
  for (const kind of placeKinds) if (!(kind in kinds)) complain(`the kind of storage ${kind} has no description`)
  for (const each of dataOperations) if (!described.includes(each)) complain(`the operation ${each} has no description`)
  const tables = Object.entries(sections).map(([title, operations]) => {
    const names = Object.keys(operations)
    const rows = placeKinds.map((kind) => [`\`${kind}\``, ...names.map((name) => labelOf(fateOf({ kind }, name)))])
    const legend = Object.entries(operations).map(([name, description]) => `- \`${name}\`: ${description}`)
    return `## ${title}\n\n${legend.join('\n')}\n\n${table(['Kind', ...names.map((name) => `\`${name}\``)], rows)}`
  })
  const legend = table(
    ['Kind', 'Storage'],
    placeKinds.map((kind) => [`\`${kind}\``, kinds[kind]]),
  )
  return `${[head, `## Kinds of storage\n\n${legend}`, ...tables].join('\n\n')}\n`
}

function labelOf(fate) {
  return fate === 'named' ? 'left behind' : fate
}

function table(heads, rows) {
  return [heads, heads.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n')
}
