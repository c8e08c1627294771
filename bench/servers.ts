/** How long `skein server add` takes for three new servers that have Docker and Node. They are containers of this machine. */
import { bootServers, serversBlocker } from '../test/support/servers.js'
import { atMost, informationalRow, machine, median, print, type Row, readArguments, rowsOrFault, skipped } from './report.js'

const { format, runs } = readArguments(process.argv.slice(2), 3)
const metric = 'server add of three, s'
const before = machine()

/** Seconds for the first run, and for a second one that changes nothing. */
async function measure(): Promise<readonly [number, number]> {
  const { skein, sshConfig, stop } = await bootServers(3)
  const add = async (): Promise<number> => {
    const beganMs = performance.now()
    const { code, stderr } = await skein([
      'server',
      'add',
      'admin@h1',
      'admin@h2',
      'admin@h3',
      '--yes',
      '--ssh-config',
      sshConfig,
    ])
    if (code !== 0) throw new Error(stderr)
    return Math.round((performance.now() - beganMs) / 100) / 10
  }
  try {
    return [await add(), await add()]
  } finally {
    await stop()
  }
}

async function rows(): Promise<readonly Row[]> {
  const blocker = serversBlocker()
  if (blocker !== undefined) return [skipped(metric, '≤ 60 s', blocker)]
  const times = []
  for (let run = 0; run < runs; run++) times.push(await measure())
  return [
    atMost(metric, median(times.map(([first]) => first)), 60, 's'),
    informationalRow('the same command again, s', median(times.map(([, second]) => second)), null, 'less'),
  ]
}

print({ machine: before, rows: await rowsOrFault('server add', rows) }, format, [
  `Medians of ${runs} runs. The laptop and the servers share this machine's processors, and the network has no delay.`,
])
