/**
 * Tests container tasks end to end: settings, exec, limits, health checks, networks and start failures. The manager `a` and the
 * worker `b` share one real Docker engine, in a sandbox (the lab). Later tests use the services of earlier ones.
 */
import { spawn, spawnSync } from 'node:child_process'
import { randomBytes, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { createServer } from 'node:net'
import { PassThrough } from 'node:stream'
import { buffer, text } from 'node:stream/consumers'
import t from 'tap'
import { createPeer, dockerDriver, type ServiceSpec, type Task } from '../../../../../lib/index.js'
import { enterLab, eventually } from '../../../../support/engine.js'
import { cliFile } from '../../../../support/lab-peer.js'

const lab = await enterLab()
const engine = await lab.sharedEngine()
const { socket, docker } = engine
const dir = lab.dir()
const a = await createPeer({ name: 'a', dir, drivers: [dockerDriver({ socket })] })
const b = await createPeer({
  name: 'b',
  dir: lab.dir(),
  join: await a.invite('worker'),
  drivers: [dockerDriver({ socket, allowPrivileged: true })],
})
t.teardown(async () => {
  await b.stop()
  await a.stop()
})

const idle = ['sh', '-c', 'trap exit TERM; sleep 1000 & wait']

/** Creates a service and waits until its task is in `state`. */
async function run(
  name: string,
  task: ServiceSpec['task'],
  state = 'running',
  node = b,
  ports: ServiceSpec['ports'] = [],
): Promise<Task> {
  const placement = { constraints: [`node.id == ${node.id}`] }
  await a.services.create({
    name,
    task: { image: 'busybox', command: idle, ...task },
    ports,
    placement,
    restart: { when: 'none' },
  })
  return await eventually(`${name} is ${state}`, async () => {
    const [found] = (await a.tasks.list({ service: name })).items
    if (found?.observed !== state && found?.exhausted) throw new Error(`${name} is ${found.observed}: ${found.why}`)
    return found?.observed === state && found
  })
}

async function inside(task: string, script: string): Promise<string> {
  const output: Uint8Array[] = []
  await a.tasks.exec(task, ['sh', '-c', script], { onOutput: (_stream, data) => output.push(data) })
  return Buffer.concat(output).toString().trim()
}

async function skein(args: readonly string[], input: string | Buffer = '') {
  const child = spawn(process.execPath, [cliFile, '--dir', dir, ...args])
  child.stdin.on('error', () => {}).end(input)
  const [stdout, stderr, [code]] = await Promise.all([buffer(child.stdout), text(child.stderr), once(child, 'exit')])
  return { stdout, stderr, code }
}

t.test('every setting is in force inside the container, and its secret is on no disk', async (t) => {
  const secret = randomUUID()
  await a.secrets.create({ name: 'key', data: secret })
  await a.configs.create({ name: 'conf', data: 'debug' })
  const task = await run('full', {
    command: idle.slice(2),
    env: { GREETING: 'a b&c=d' },
    workingDir: '/tmp',
    secrets: ['key', { secret: 'key', target: '/etc/app/key', uid: 65534, gid: 7, mode: 0o400 }],
    configs: ['conf'],
    container: {
      entrypoint: ['sh', '-c'],
      user: 'nobody',
      groups: ['44'],
      hostname: 'box',
      init: true,
      readOnly: true,
      capDrop: ['ALL'],
      capAdd: ['CHOWN'],
      sysctls: { 'net.core.somaxconn': '777' },
      ulimits: { nproc: { soft: 123, hard: 456 } },
      hosts: ['db:10.1.2.3'],
      dns: { search: ['example.test'] },
      devices: ['/dev/zero:/dev/nothing'],
      shmBytes: 2 ** 20,
      labels: { team: 'blue', 'skein.node.id': 'other' },
    },
  })
  const expected = {
    'echo $GREETING $PWD $(hostname) $(id -G)': 'a b&c=d /tmp box 65534 44',
    'cat /proc/1/comm': 'docker-init',
    'touch /tmp/x 2>&1': 'touch: /tmp/x: Read-only file system',
    'grep CapBnd /proc/1/status | cut -f2': '0000000000000001',
    'echo $(cat /proc/sys/net/core/somaxconn) $(ulimit -Su) $(ulimit -Hu)': '777 123 456',
    'grep -w db /etc/hosts | cut -f1': '10.1.2.3',
    'grep ^search /etc/resolv.conf': 'search example.test',
    'head -c3 /dev/nothing | wc -c': '3',
    'grep /dev/shm /proc/mounts | grep -o "size=[0-9]*k"': 'size=1024k',
    'cat /run/secrets/key /etc/app/key /conf; echo': `${secret}${secret}debug`,
    'echo $(stat -c %u:%g:%a /run/secrets/key /etc/app/key)': '0:0:444 65534:7:400',
  }
  t.strictSame((await inside('full.1', Object.keys(expected).join('\n'))).split('\n'), Object.values(expected))
  const { Config } = await docker.getContainer(`full.1.${task.id}`).inspect()
  t.has(Config.Labels, { team: 'blue', 'skein.node.id': b.id, 'skein.task.id': task.id, 'skein.service.name': 'full' })
  const filesWithSecret = (dir: string): string =>
    spawnSync('grep', ['-rlF', '-D', 'skip', secret, dir], { encoding: 'utf8' }).stdout
  t.equal(filesWithSecret('/run/lab'), '', 'neither the engine nor a peer has written the secret')
  t.match(filesWithSecret('/dev/shm'), /skein-container-/)
})

t.test('exec passes bytes, both streams and the exit code through a manager to a worker', async (t) => {
  const bytes = randomBytes(3_000_000)
  const { stdout, ...rest } = await skein(['task', 'exec', '-i', 'full', 'sh', '-c', 'cat; echo oops >&2; exit 7'], bytes)
  t.ok(stdout.equals(bytes))
  t.strictSame(rest, { stderr: 'oops\n', code: 7 })
  const early = await skein(['task', 'exec', '-i', 'full', '--', 'head', '-c', '5'], bytes)
  t.strictSame([early.stdout.length, early.code], [5, 0], 'a command need not read all its input')
  t.ok((await a.tasks.exec('full', ['no-such-command'])) >= 126)
  await t.rejects(b.tasks.exec('full', ['true']), { code: 'ERR_SKEIN_FORBIDDEN' })
  await t.rejects(a.tasks.exec('full', []), { code: 'ERR_SKEIN_INVALID_OPTION' })
  await t.rejects(a.tasks.exec('full.9', ['true']), { code: 'ERR_SKEIN_NOT_FOUND' })
  const caller = new AbortController()
  await t.rejects(
    a.tasks.exec('full', ['sh', '-c', 'echo; cat'], {
      input: new PassThrough(),
      signal: caller.signal,
      onOutput: () => caller.abort(),
    }),
    { code: 'ERR_SKEIN_ABORTED' },
  )
})

t.test('exec has a terminal whose size follows the caller', async (t) => {
  const input = new PassThrough({ objectMode: true })
  let screen = ''
  const exited = a.tasks.exec('full', ['sh'], {
    input,
    terminal: { columns: 91, rows: 31 },
    onOutput: (_stream, data) => (screen += Buffer.from(data)),
  })
  input.write('stty size\n')
  await eventually('the first size is shown', () => screen.includes('31 91'))
  input.write({ columns: 50, rows: 20 })
  input.write('stty size; exit 3\n')
  t.equal(await exited, 3)
  t.match(screen, '20 50')

  const typed = spawn('script', ['-qec', '"$NODE" "$CLI" task exec full sh', '/dev/null'], {
    env: { ...process.env, NODE: process.execPath, CLI: cliFile, SKEIN_DIR: dir },
  })
  typed.stdout.once('data', () => typed.stdin.write('test -t 0 && exit 5\n'))
  t.equal((await once(typed, 'exit'))[0], 5, 'the command line gives a terminal when it has one')
})

t.test('a command does not mistake interrupted input for complete input', async (t) => {
  const sh = (script: string, options = {}) => a.tasks.exec('full', ['sh', '-c', script], options)
  for (const cause of ['abort', 'error']) {
    const [caller, input] = [new AbortController(), new PassThrough()]
    const onOutput = () => (cause === 'abort' ? caller.abort() : input.destroy(new Error('the browser left')))
    input.write('half')
    await t.rejects(sh('cat && touch /dev/shm/uploaded', { input, signal: caller.signal, onOutput }))
    await eventually('the command is gone', async () => (await sh('ps | grep "[u]ploaded"')) === 1)
    t.equal(await sh('test -w /dev/shm -a ! -e /dev/shm/uploaded'), 0, cause)
  }
})

t.test('an idle shell exits when its terminal is abandoned', async (t) => {
  const caller = new AbortController()
  const exited = a.tasks.exec('full', ['sh', '-s', 'abandoned'], {
    input: new PassThrough(),
    terminal: { columns: 80, rows: 24 },
    signal: caller.signal,
    onOutput: (_stream, data) => /[$#] /.test(Buffer.from(data).toString()) && caller.abort(),
  })
  await t.rejects(exited, { code: 'ERR_SKEIN_ABORTED' })
  await eventually('the shell is gone', async () => (await a.tasks.exec('full', ['sh', '-c', 'ps | grep "[a]bandoned"'])) === 1)
})

t.test('limits on memory, processes and CPU are enforced, and stats show them', async (t) => {
  const memoryBytes = 32 * 2 ** 20
  const hungry = await run(
    'hungry',
    { command: ['dd', 'if=/dev/zero', 'of=/dev/null', 'bs=200M', 'count=1'], resources: { limit: { memoryBytes } } },
    'failed',
  )
  t.equal(hungry.exitCode, 137)
  t.match(hungry.why, /memory.*32 MiB/)
  await run(
    'forks',
    { command: ['sh', '-c', 'for i in $(seq 40); do sleep 100 & done'], resources: { limit: { pids: 20 } } },
    'failed',
  )
  t.match(String((await skein(['task', 'logs', 'forks.1', '--format', 'jsonl'])).stdout), "can't fork")
  await run('busy', {
    command: ['sh', '-c', 'while :; do :; done'],
    stopGraceMs: 0,
    resources: { limit: { cpus: 0.2, memoryBytes } },
  })
  const { items } = JSON.parse(String((await skein(['task', 'stats', '--format', 'json'])).stdout))
  t.match(items, [{ name: 'busy.1', nodeName: 'b', pids: 1, memoryLimitBytes: memoryBytes }, { name: 'full.1' }])
  t.ok(items[0].cpus > 0 && items[0].cpus < 0.5, `used ${items[0].cpus} cores`)
  const usage = await eventually('the container is measured', async () =>
    (await a.usage.get()).services.find(({ name, cpus }) => name === 'busy' && cpus),
  )
  t.ok(
    Number(usage.cpus) < 0.5 && Number(usage.memoryBytes) > 0 && Number(usage.memoryBytes) < memoryBytes,
    JSON.stringify(usage),
  )
  await a.services.remove('busy')
})

t.test("a container is stopped with the signal of its spec, or else with its image's", async (t) => {
  const model = await docker.createContainer({ Image: 'busybox', StopSignal: 'SIGUSR1' })
  await model.commit({ repo: 'quitter' })
  await model.remove()
  const command = ['sh', '-c', 'trap "echo image; exit" USR1; trap "echo spec; exit" TERM; echo ready; sleep 1000 & wait']
  for (const [name, own] of [
    ['image', {}],
    ['spec', { stopSignal: 'SIGTERM', container: { tty: true } }],
  ] as const) {
    await run(name, { image: 'quitter', command, ...own })
    for await (const { text } of a.services.logs(name, { follow: true })) {
      if (text === 'ready') await a.services.remove(name)
      else {
        t.equal(text, name)
        break
      }
    }
  }
})

t.test("a container runs once its image's health check passes, and fails if it ends before that", async (t) => {
  const Healthcheck = { Test: ['CMD-SHELL', 'test -e /tmp/well'], Interval: 5e8, StartPeriod: 6e11 }
  const model = await docker.createContainer({ Image: 'busybox', Healthcheck })
  await model.commit({ repo: 'checked' })
  await model.remove()
  await run('patient', { image: 'checked' }, 'starting')
  t.match((await run('early', { image: 'checked', command: ['sh', '-c', 'exit 3'] }, 'failed')).why, /healthy/)
  t.equal((await a.tasks.get('patient.1')).observed, 'starting')
  await eventually('the file is made', async () => (await a.tasks.exec('patient.1', ['touch', '/tmp/well']).catch(() => 1)) === 0)
  await eventually('it runs', async () => (await a.tasks.get('patient.1')).observed === 'running')
  await a.services.remove('patient')
})

t.test('a privileged container runs only where the operator allows it', async (t) => {
  await run('refused', { container: { privileged: true } }, 'pending', a)
  await eventually('the scheduler explains', async () =>
    /\(a\) privileged .* --allow-privileged/.test((await a.tasks.why('refused.1')).text),
  )
  const started = await run('allowed', { container: { privileged: true } }).catch((error: Error) => error)
  if (/unable to apply caps/.test(String(started))) return void t.pass('it runs', { skip: 'root lacks some capabilities here' })
  if (started instanceof Error) throw started
  const { id } = started
  t.equal((await docker.getContainer(`allowed.1.${id}`).inspect()).HostConfig.Privileged, true)
})

t.test('containers find each other by name and alias, on shared networks only', async (t) => {
  await a.networks.create({ name: 'front' })
  await skein(['network', 'create', 'back', '--internal', '--subnet', '172.30.0.0/24'])
  await Promise.all([
    run('shop_db', { networks: ['back'], container: { aliases: { back: ['db'] } } }),
    run('shop_web', { networks: ['front', 'back'] }),
    run('neighbour', { networks: ['front'] }, 'running', a),
  ])
  const resolve = (name: string): string => `timeout 20 nslookup -type=a ${name}. | grep -c 172.30.0`
  t.equal(await inside('shop_web', ['db', 'shop_db', 'tasks.db'].map(resolve).join(';')), '1\n1\n1')
  t.equal(await inside('neighbour', resolve('db')), '0')
  t.has(await docker.getNetwork('back').inspect(), { Internal: true, IPAM: { Config: [{ IPRange: '172.30.0.0/25' }] } })
})

t.test('one peer serves names on the default bridge, to its own containers only', async (t) => {
  const command = ['httpd', '-f', '-h', '/etc']
  const serve = (name: string, node: typeof a, ports: ServiceSpec['ports'] = []) =>
    run(name, { command, stopSignal: 'SIGKILL', container: { hostname: name } }, 'running', node, ports)
  const tasks = await Promise.all([serve('near', b, [{ target: 80, published: 8090, mode: 'host' }]), serve('far', a)])
  const [near, far] = await Promise.all(tasks.map(({ id, name }) => docker.getContainer(`${name}.${id}`).inspect()))
  // Only one peer of a host can serve DNS on Docker's default bridge. `b` has claimed it, so `a` uses a bridge of its own.
  t.strictSame([near?.HostConfig.NetworkMode, far?.HostConfig.NetworkMode?.split('-')[0]], ['bridge', 'skein_default'])
  t.equal(await inside('near', 'wget -qO- http://far/hostname'), 'far')
  t.equal(await inside('far', 'wget -qO- http://near/hostname'), 'near')
  t.equal(await (await fetch('http://127.0.0.1:8090/hostname')).text(), 'near\n', 'a port in host mode answers')

  const address = await inside('near', "nslookup -type=a far. | sed -n 's/^Address: //p'")
  t.match(address, /^172\.17\.25[45]\.\d+$/)
  const Cmd = ['sh', '-c', `wget -qO- http://far/hostname || wget -qO- http://${address}/hostname`]
  const foreign = await docker.createContainer({ Image: 'busybox', Cmd, HostConfig: { Dns: near?.HostConfig.Dns } })
  await foreign.start()
  t.equal((await foreign.wait()).StatusCode, 1)
  await foreign.remove()
})

t.test('waiting for a service fails if another program has its port, in host and ingress mode', async (t) => {
  const placement = { constraints: [`node.id == ${b.id}`] }
  for (const [mode, published] of [
    ['host', 8091],
    ['ingress', 8092],
  ] as const) {
    const holder = createServer().listen(published)
    t.teardown(() => holder.close())
    const spec = { name: mode, task: { image: 'busybox', command: idle }, ports: [{ target: 80, published, mode }], placement }
    await t.rejects(a.services.create({ ...spec, restart: { delayMs: 100 } }, { wait: true }), {
      code: 'ERR_SKEIN_TASK_REJECTED',
      message: new RegExp(`on b: .*${published}`),
    })
    await a.services.remove(mode)
  }
})

t.test('a container that cannot run says why', async (t) => {
  await a.networks.create({ name: 'outside', engine: { existing: 'lan' } })
  const cases: [ServiceSpec['task'], string, RegExp][] = [
    [{ command: ['nope'], secrets: ['key'] }, 'failed', /cannot start: .*"nope".*not found/],
    [{ container: { user: 'ghost' } }, 'failed', /user ghost/],
    [{ container: { devices: ['/dev/absent'] } }, 'failed', /\/dev\/absent/],
    [{ container: { capAdd: ['FLY'] }, secrets: ['key'] }, 'rejected', /FLY/],
    [{ networks: ['outside'] }, 'rejected', /docker network create lan/],
  ]
  await Promise.all(cases.map(async ([task, state, reason], at) => t.match((await run(`bad${at}`, task, state)).why, reason)))
  await t.rejects(a.tasks.exec('bad0.1', ['true']), { code: 'ERR_SKEIN_PRECONDITION', message: /not running/ })
})

t.test("an unrelated container with a task's name is reported, and is all that remains after the peers stop", async (t) => {
  const { id } = await a.services.create({ name: 'taken', task: { image: 'busybox' }, mode: { replicas: 0 } })
  const name = `taken.1.${id}.1.1`
  await docker.createContainer({ name, Image: 'busybox' })
  await a.services.scale('taken', 1)
  const task = await eventually('the task is rejected', async () =>
    (await a.tasks.list({ service: id })).items.find(({ observed }) => observed === 'rejected'),
  )
  t.match(task.why, `the name ${name} is taken`)
  await b.stop()
  t.equal(await inside('neighbour', 'echo alive'), 'alive', "one peer's stop leaves the other peer's containers alone")
  await a.stop()
  t.strictSame(await engine.leftovers(), [`container ${name}`])
  t.strictSame(readdirSync('/dev/shm'), [])
})
