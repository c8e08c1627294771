/** One project twice: under Docker Compose on one engine, and under skein on another. Both get the same commands. */
import { spawn } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { isDeepStrictEqual } from 'node:util'
import type { Test } from 'tap'
import { eventually, type Lab, type TestEngine } from '../../support/engine.js'
import { cliMain } from '../../support/engine-cli.js'
import { upInLab } from '../../support/lab-peer.js'
import { realCompose } from '../../support/real-compose.js'
import { outcomeOf } from '../../support/servers.js'

interface Side {
  readonly engine: TestEngine
  /** Defines the shell's function `compose`, and on skein's side `skein`. */
  readonly functions: string
  readonly dir: string
}

export async function startTwins(lab: Lab) {
  const machines = [lab.here, lab.addMachine(), lab.addMachine()]
  const [ours, theirs, publisher] = (await Promise.all(machines.map((each) => each.startEngine()))) as [
    TestEngine,
    TestEngine,
    TestEngine,
  ]
  const [peer, { address: registry }] = await Promise.all([upInLab(ours, 'h1'), lab.startRegistry()])
  const push = async (name: string): Promise<void> => {
    const answer = await text(
      await publisher.docker.getImage(name).push({ authconfig: { username: '', password: '', serveraddress: '' } }),
    )
    if (answer.includes('"error"')) throw new Error(answer)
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
    ].map((side) => ({ ...side, dir: join(lab.dir(), name) }))
    for (const { dir } of sides) mkdirSync(dir)
    return new Project(t, name, sides)
  }
  return { peer, registry, publisher, push, publish, projectOf }
}

export class Project {
  readonly #t: Test
  readonly #name: string
  readonly #sides: readonly Side[]
  readonly #story: string[] = []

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
   * @returns False at a difference, after which later steps would tell nothing.
   */
  async step(line: string, prints?: string): Promise<boolean> {
    this.#story.push(line)
    const outcomes = await Promise.all(this.#sides.map((side) => run(side, line)))
    const shown = outcomes.map(({ code, stdout }) => ({ code, ...(prints !== undefined && { stdout }) }))
    const told = { story: this.#story, said: outcomes.map(({ stdout, stderr }) => stdout + stderr) }
    if (prints !== undefined) this.#t.equal(outcomes[1]?.stdout, prints, `Compose: ${line}`, told)
    let states: unknown[] = []
    // Compose returns before its containers have written anything.
    const agree = async (): Promise<boolean> => {
      states = await Promise.all(this.#sides.map((side) => this.#stateOf(side).catch(String)))
      return isDeepStrictEqual(states[0], states[1]) && typeof states[0] !== 'string'
    }
    await eventually('both agree', agree, 15_000).catch(() => undefined)
    return this.#t.strictSame([shown[0], states[0]], [shown[1], states[1]], line, told)
  }

  async steps(lines: readonly (string | readonly [string, string] | (() => unknown))[]): Promise<void> {
    for (const line of lines) {
      if (typeof line === 'function') await line()
      else if (!(await (typeof line === 'string' ? this.step(line) : this.step(...line)))) break
    }
    await this.step("compose --profile '*' down -v --remove-orphans")
  }

  /** The running containers, with their image's edition, a variable and an anonymous volume. The logs in the named volumes. */
  async #stateOf({ engine }: Side) {
    const running: Record<string, string> = {}
    for (const { Id, Labels } of await engine.docker.listContainers()) {
      const name =
        Labels['skein.service.name'] ?? `${Labels['com.docker.compose.project']}_${Labels['com.docker.compose.service']}`
      if (!name.startsWith(`${this.#name}_`)) continue
      const Cmd = ['sh', '-c', 'cat /edition /built /cache/* 2>/dev/null; echo " $SETTING"']
      const exec = await engine.docker.getContainer(Id).exec({ Cmd, AttachStdout: true, Tty: true })
      running[name] = await text(await exec.start({ Tty: true }))
    }
    const volumes = (await engine.docker.listVolumes()).Volumes.filter(({ Name }) => Name.startsWith(`${this.#name}_`))
    const logsIn = (dir: string) =>
      (existsSync(dir) ? readdirSync(dir) : [])
        .sort()
        .flatMap((file) => (file.endsWith('.log') ? `${file}: ${readFileSync(join(dir, file))}` : []))
    return { running, volumes: Object.fromEntries(volumes.map(({ Name, Mountpoint }) => [Name, logsIn(Mountpoint)])) }
  }
}

function run({ engine, functions, dir }: Side, line: string) {
  const env = { PATH: process.env.PATH, HOME: dir, DOCKER_HOST: `unix://${engine.socket}`, DOCKER_BUILDKIT: '0' }
  return outcomeOf(spawn('bash', ['-o', 'pipefail', '-c', `${functions}; export -f compose\n${line}`], { cwd: dir, env }))
}
