/** A volume from one host to another: by a move, and by rsync over ssh. Then a PostgreSQL is moved while a client asks it. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, rmSync } from 'node:fs'
import { connect, type Mount } from '../../lib/index.js'
import { postgresVersion } from '../../test/simulation/drill/images/postgres.js'
import { eventually, type Lab } from '../../test/support/engine.js'
import { type LabPeer, upInLab } from '../../test/support/lab-peer.js'
import { atMost, median, type Row, timesRival } from '../report.js'

export async function moveRows(lab: Lab, megabytes: number, runs: number): Promise<readonly Row[]> {
  const [a, b] = await Promise.all([lab.addMachine().startEngine(), lab.addMachine().startEngine()])
  await a.importBusybox()
  for await (const _ of await b.docker.loadImage(await a.docker.getImage('busybox').get()));
  const peers: LabPeer[] = [await upInLab(a, 'a')]
  peers.push(await upInLab(b, 'b', ['--join', peers[0]?.invite?.manager ?? '']))
  const cluster = await connect(peers[0]?.invite?.manager ?? '')
  const dir = lab.dir()
  const sh = (script: string) => execFileSync('sh', ['-ec', script], { cwd: dir, stdio: ['ignore', 'ignore', 'inherit'] })
  const secondsOf = async (action: () => Promise<unknown>): Promise<number> => {
    const startMs = performance.now()
    await action()
    return (performance.now() - startMs) / 1000
  }
  const away = async (name: string): Promise<string> => ((await cluster.volumes.get(name)).nodeName === 'a' ? 'b' : 'a')
  const residentMb = (field: string): number[] =>
    peers.map(({ pid }) => Number(/\d+/.exec(execFileSync('grep', [field, `/proc/${pid}/status`], { encoding: 'utf8' }))) / 1024)

  mkdirSync('/run/sshd', { recursive: true })
  sh(
    `ssh-keygen -qt ed25519 -N '' -f key; mkdir files; for n in 1 2 3 4 5 6 7 8; do head -c ${megabytes * 125_000} /dev/urandom > files/$n; done`,
  )
  const settings = [
    `ListenAddress=${b.machine.address}`,
    `AuthorizedKeysFile=${dir}/key.pub`,
    'StrictModes=no',
    'PidFile=none',
    'UsePAM=yes',
  ]
  const sshd = b.machine.spawn('/usr/sbin/sshd', [
    '-D',
    '-f',
    '/dev/null',
    '-h',
    `${dir}/key`,
    ...settings.map((each) => `-o${each}`),
  ])
  try {
    await cluster.volumes.import('files', spawn('tar', ['-c', '-C', `${dir}/files`, '.']).stdout, { to: 'a' })
    const [before, { term }] = [residentMb('VmRSS'), await cluster.clusterStatus()]
    const [own, rival]: [number[], number[]] = [[], []]
    const ssh = `ssh -F /dev/null -i ${dir}/key -oStrictHostKeyChecking=no -oUserKnownHostsFile=/dev/null -oLogLevel=ERROR`
    for (let run = 0; run < runs; run++) {
      const to = await away('files')
      own.push(await secondsOf(() => cluster.volumes.move('files', to, { wait: true })))
      const script = `rsync -aS -e '${ssh}' ${dir}/files/ ${b.machine.address}:${dir}/copy && sync`
      rival.push(
        await secondsOf(async () => {
          const [code] = await once(a.machine.spawn('sh', ['-c', script], { stdio: 'inherit' }), 'exit')
          if (code !== 0) throw new Error(`rsync exited ${code}`)
        }),
      )
      rmSync(`${dir}/copy`, { recursive: true })
    }
    await cluster.volumes.remove('files')
    rmSync(`${dir}/files`, { recursive: true })

    // The container sees the host's PostgreSQL.
    const bin = `/usr/lib/postgresql/${postgresVersion()}/bin`
    const host = ['/usr', '/lib', '/lib64'].map((path): Mount => ({ type: 'bind', source: path, target: path, readOnly: true }))
    cpSync(`${dir}/key.pub`, `${dir}/db/owner`)
    await cluster.volumes.import('db', spawn('tar', ['-c', '--owner=65534', '-C', `${dir}/db`, '.']).stdout, { to: 'a' })
    const start = `[ -d /data/pg ] || ${bin}/initdb -D /data/pg --locale=C; exec ${bin}/postgres -D /data/pg -k /tmp`
    const task = {
      image: 'busybox',
      command: ['/bin/sh', '-c', start],
      stopSignal: 'SIGINT',
      container: { user: '65534' },
      health: { command: [`${bin}/pg_isready`, '-h', '/tmp'], startPeriodMs: 60_000 },
      mounts: [...host, { type: 'volume', source: 'db', target: '/data' } as const],
    }
    await cluster.services.create({ name: 'db', task }, { wait: true })
    const pgbench = [`${bin}/pgbench`, '-h', '/tmp', 'postgres']
    // A unit of scale takes 15 MB, and its log as much again.
    if ((await cluster.tasks.exec('db', [...pgbench, '-iq', '-s', String(Math.ceil(megabytes / 30))])) !== 0)
      throw new Error('pgbench failed')
    const load = cluster.tasks.exec('db', [...pgbench, '-T', '600', '-R', '200']).catch(() => undefined)
    const moved = cluster.volumes.move('db', 'b', { wait: true })
    await load
    const awaySeconds = await secondsOf(() =>
      eventually('PostgreSQL answers on b', async () =>
        (await cluster.tasks.list({ node: 'b' })).items.some(({ observed }) => observed === 'running'),
      ),
    )
    await moved
    const extraMb = Math.max(...residentMb('VmHWM').map((peak, index) => peak - (before[index] ?? 0)))
    return [
      timesRival(`moving ${megabytes} MB, s`, Number(median(own).toFixed(2)), Number(median(rival).toFixed(2)), 2, 'less'),
      atMost(`a PostgreSQL of ${megabytes} MB is away during its move`, Number(awaySeconds.toFixed(1)), 15, 's'),
      atMost('moves: extra memory of a peer', Math.round(extraMb), 100, 'MB'),
      atMost('moves: elections', (await cluster.clusterStatus()).term - term, 0, ''),
    ]
  } finally {
    sshd.kill()
    await cluster[Symbol.asyncDispose]()
    await Promise.all(peers.map((peer) => peer.end('SIGKILL')))
  }
}
