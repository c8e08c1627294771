/**
 * The harness for comparing `skein compose` with Docker Compose. It runs one project twice, on two sides that each have their own
 * Docker engine. Both get the same commands, and must end up in the same state. A third engine pushes images to their registry.
 */
import { spawn } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import type { Test } from 'tap'
import { eventually, type Lab, type TestEngine } from '../../../../support/engine.js'
import { cliMain } from '../../../../support/engine-cli.js'
import { realCompose } from '../../../../support/real-compose.js'
import { outcomeOf } from '../../../../support/servers.js'
import { LabHost, restartEngine } from './lab-host.js'

interface Side {
  readonly engine: TestEngine
  /** Defines the shell's function `compose`, and on skein's side `skein`. */
  readonly functions: string
  readonly dir: string
  /** By service, the container that it had after the last step. */
  readonly known: Map<string, string>
}

/** A failure that is applied to both hosts. One that affects only the peer leaves Compose's side alone. */
export interface Outage {
  readonly name: string
  play(): Promise<unknown>
}

/** `crash SERVICE` kills a service's process, if it runs, and waits until it runs again. */
const crash = `pid_of() { docker ps -qf "name=$(basename "$PWD")[-_]$1[-.]1" | xargs -r docker inspect -f '{{.State.Pid}}' | grep -vx 0; }
crash() { pid=$(pid_of $1) || return 0; kill -KILL $pid; until pid_of $1 | grep -qvx $pid; do sleep 0.5; done; }`

/**
 * Starts the engines, the registry and the peer (`skein up`) in the lab, a sandbox of Linux namespaces. `ours` is skein's engine,
 * and `theirs` is Docker Compose's.
 */
export async function startTwins(lab: Lab) {
  const machines = [lab.here, lab.addMachine(), lab.addMachine()]
  const [ours, theirs, publisher] = (await Promise.all(machines.map((each) => each.startEngine()))) as [
    TestEngine,
    TestEngine,
    TestEngine,
  ]
  const [host, { address: registry }] = await Promise.all([LabHost.start(ours), lab.startRegistry()])
  const outages = {
    peer: { name: 'the peer is killed, and starts again', play: () => host.restartPeer() },
    engine: { name: 'the engine restarts', play: () => Promise.all([ours, theirs].map(restartEngine)) },
    reboot: { name: 'the host reboots', play: () => Promise.all([host.reboot('SIGTERM'), restartEngine(theirs)]) },
    power: {
      name: 'the host reboots without stopping the peer',
      play: () => Promise.all([host.reboot(), restartEngine(theirs)]),
    },
  } satisfies Record<string, Outage>
  const push = async (name: string): Promise<void> => {
    const response = await text(
      await publisher.docker.getImage(name).push({ authconfig: { username: '', password: '', serveraddress: '' } }),
    )
    if (response.includes('"error"')) throw new Error(response)
  }
  /** Moves the tag in the registry to a new image, whose file /edition has this text. */
  const publish = async (name: string, edition: string): Promise<void> => {
    await publisher.importBusybox(`${registry}/${name}`, { files: { '/edition': edition } })
    await push(`${registry}/${name}`)
  }
  const skein = `skein() { '${process.execPath}' '${cliMain}' --dir '${ours.dir}/h1' "$@"; }`
  const projectOf = (t: Test, name: string) => {
    const sides = [
      { engine: ours, functions: `${skein}; compose() { skein compose "$@"; }; export -f skein` },
      { engine: theirs, functions: `compose() { '${realCompose}' "$@"; }` },
    ].map((side) => ({ ...side, dir: join(lab.dir(), name), known: new Map() }))
    for (const { dir } of sides) mkdirSync(dir)
    return new Project(t, name, sides)
  }
  return { host, outages, registry, publisher, push, publish, projectOf }
}

export class Project {
  readonly #t: Test
  readonly #name: string
  readonly #sides: readonly Side[]
  readonly #history: string[] = []

  constructor(t: Test, name: string, sides: readonly Side[]) {
    this.#t = t
    this.#name = name
    this.#sides = sides
  }

  write(files: Readonly<Record<string, string | object>>): void {
    for (const { dir } of this.#sides)
      for (const [name, content] of Object.entries(files))
        writeFileSync(join(dir, name), typeof content === 'string' ? content : JSON.stringify(content, undefined, 1))
  }

  /**
   * Runs a shell line on both sides, in which `compose` is the tool. Its exit code and the state that it leaves must be equal.
   * @param prints What both must print on stdout.
   * @param followsFailure True for a crash, or after an outage. skein then starts the containers with a restart delay.
   * @returns False at a difference, after which later steps would tell nothing.
   */
  async step(line: string, prints?: string, followsFailure = line.startsWith('crash ')): Promise<boolean> {
    this.#history.push(line)
    const outcomes = await Promise.all(this.#sides.map((side) => run(side, line)))
    const displayed = outcomes.map(({ code, stdout }) => ({ code, ...(prints !== undefined && { stdout }) }))
    const diagnostics = { story: this.#history, output: outcomes.map(({ stdout, stderr }) => stdout + stderr) }
    if (prints !== undefined) this.#t.equal(outcomes[1]?.stdout, prints, `Compose: ${line}`, diagnostics)
    let states: (string | { readonly seen: object; readonly ids: ReadonlyMap<string, string> })[] = []
    const seen = () => states.map((state) => (typeof state === 'string' ? state : state.seen))
    // Compose returns before its containers have written anything.
    const agree = async (): Promise<boolean> => {
      states = await Promise.all(this.#sides.map((side) => this.#stateOf(side).catch(String)))
      return isDeepStrictEqual(seen()[0], seen()[1]) && typeof states[0] !== 'string'
    }
    const timeoutMs = followsFailure ? 90_000 : 15_000
    await eventually('both agree', async () => (await agree()) || sleep(500, false), timeoutMs).catch(() => undefined)
    for (const [at, state] of states.entries())
      for (const [name, id] of typeof state === 'string' ? [] : state.ids) this.#sides[at]?.known.set(name, id)
    return this.#t.strictSame([displayed[0], seen()[0]], [displayed[1], seen()[1]], line, diagnostics)
  }

  /** Runs the steps until the sides differ, then removes the project. A pair is a shell line with its expected stdout. */
  async steps(lines: readonly (string | readonly [string, string] | Outage | (() => unknown))[]): Promise<void> {
    for (const line of lines) {
      if (typeof line === 'function') await line()
      else if (typeof line === 'object' && 'play' in line) {
        await line.play()
        if (!(await this.step(`# ${line.name}`, undefined, true))) break
      } else if (!(await (typeof line === 'string' ? this.step(line) : this.step(...line)))) break
    }
    await this.step("compose --profile '*' down -v --remove-orphans")
  }

  /** The project's containers, including stopped ones, and the logs in its named volumes. */
  async #stateOf({ engine, known }: Side) {
    const [containers, ids] = [{} as Record<string, object[]>, new Map<string, string>()]
    for (const { Id, Labels, State } of await engine.docker.listContainers({ all: true })) {
      const name =
        Labels['skein.service.name'] ?? `${Labels['com.docker.compose.project']}_${Labels['com.docker.compose.service']}`
      if (!name.startsWith(`${this.#name}_`)) continue
      const inside = State === 'running' ? await insideOf(engine, Id) : 'stopped'
      // Container ids differ between the sides, so compare only whether the step kept or recreated the container.
      containers[name] = [...(containers[name] ?? []), { isSame: known.get(name) === Id, inside }]
      ids.set(name, Id)
    }
    const volumes = (await engine.docker.listVolumes()).Volumes.filter(({ Name }) => Name.startsWith(`${this.#name}_`))
    const logsIn = (dir: string) =>
      (existsSync(dir) ? readdirSync(dir) : [])
        .sort()
        .flatMap((file) => (file.endsWith('.log') ? `${file}: ${readFileSync(join(dir, file))}` : []))
    const logs = Object.fromEntries(volumes.map(({ Name, Mountpoint }) => [Name, logsIn(Mountpoint)]))
    return { seen: { containers, logs }, ids }
  }
}

/** A container's image edition, anonymous volume, own files, secrets, variable and host name. */
async function insideOf(engine: TestEngine, id: string): Promise<string> {
  const files = '/edition /built /cache/* /own-* /run/secrets/* /settings'
  const Cmd = ['sh', '-c', `grep -s "" ${files}; echo "$SETTING on $(hostname)"`]
  const exec = await engine.docker.getContainer(id).exec({ Cmd, AttachStdout: true, Tty: true })
  return (await text(await exec.start({ Tty: true }))).replaceAll(id.slice(0, 12), 'ITS-ID')
}

function run({ engine, functions, dir }: Side, line: string) {
  const env = { PATH: process.env.PATH, HOME: dir, DOCKER_HOST: `unix://${engine.socket}`, DOCKER_BUILDKIT: '0' }
  return outcomeOf(
    spawn('bash', ['-o', 'pipefail', '-c', `${crash}\n${functions}; export -f compose\n${line}`], { cwd: dir, env }),
  )
}
