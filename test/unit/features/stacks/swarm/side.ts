/**
 * The harness for comparing skein with Docker Swarm. A side is one stack deployed on either of them, and is observed only through
 * the Docker engines. A case is a part of the stack file, with the observations to compare.
 */
import { existsSync, readFileSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import type Dockerode from 'dockerode'
import { eventually, type TestEngine } from '../../../../support/engine.js'
import { labAddress } from '../../../../support/lab.js'

export type Observations = Readonly<Record<string, unknown>>
type Section = Readonly<Record<string, object>>

export interface Case {
  /** Its part of the stack file. A batch with updates deploys version 2 after version 1. */
  file(version: number): { readonly services: Section } & Readonly<Record<string, Section>>
  /** Further files of the project, by their path relative to the stack file. */
  readonly files?: Readonly<Record<string, string>>
  observe(side: Side): Promise<Observations>
  observeUpdate?(side: Side): Promise<Observations>
  /** The observations that are expected to differ, each with the warning that skein's deploy must print about it. */
  readonly named?: Readonly<Record<string, RegExp>>
}

/** The image comes from the tests' registry. Placement of a local image would also depend on which engines report it. */
export const image = `${labAddress}:5000/busybox:latest`
export const idle = { image, command: 'sleep 9999', stop_signal: 'SIGKILL' }
export const server = { ...idle, command: 'httpd -f -p 0.0.0.0:80 -h /etc' }

/** The `deploy` settings that pin a service to this host, counted from 1. */
export function on(host: number) {
  return { placement: { constraints: [`node.labels.host == h${host}`] } }
}

export class Side {
  readonly stack: string
  readonly dir: string
  readonly engines: readonly TestEngine[]
  /** What skein's deploy has printed. Empty on Swarm. */
  output = ''

  constructor(stack: string, dir: string, engines: readonly TestEngine[]) {
    this.stack = stack
    this.dir = dir
    this.engines = engines
  }

  async containers(service: string) {
    const filters = { name: [`^/?${this.stack}_${service}\\.`] }
    const lists = this.engines.map(async ({ docker }, at) =>
      (await docker.listContainers({ filters })).map(({ Id }) => ({ host: at + 1, container: docker.getContainer(Id) })),
    )
    return (await Promise.all(lists)).flat()
  }

  running(service: string, count = 1) {
    return eventually(`${count} of ${this.stack}_${service} run`, async () => {
      const found = await this.containers(service)
      return found.length >= count && found
    })
  }

  async hosts(service: string, count: number): Promise<readonly number[]> {
    return (await this.running(service, count)).map(({ host }) => host)
  }

  async inspect(service: string): Promise<Dockerode.ContainerInspectInfo> {
    return await (await this.running(service))[0]!.container.inspect()
  }

  /** Runs the scripts in one of the service's containers. They can call `lookup NAME`. */
  async probe<Name extends string>(service: string, scripts: Readonly<Record<Name, string>>): Promise<Record<Name, string>> {
    const lookup = `lookup() { nslookup -timeout=3 -type=a $1 2>/dev/null | awk '/^Name/ { getline; print $2 }'; }`
    const Cmd = ['sh', '-c', [lookup, ...Object.values(scripts)].join('; echo @@; ')]
    const exec = await (await this.running(service))[0]!.container.exec({
      Cmd,
      AttachStdout: true,
      AttachStderr: true,
      Tty: true,
    })
    const [, ...outputs] = (await text(await exec.start({ Tty: true }))).replace(/\s+/g, ' ').split('@@')
    const names = Object.keys(scripts)
    if (outputs.length !== names.length) throw new Error(`the probe of ${service} did not finish: ${outputs.join()}`)
    return Object.fromEntries(names.map((name, at) => [name, outputs[at]?.trim()])) as Record<Name, string>
  }

  async resolves(service: string, name: string, count = 1): Promise<void> {
    await eventually(
      `${name} resolves`,
      async () => Number((await this.probe(service, { n: `lookup ${name} | wc -l` })).n) >= count,
    )
  }

  /** Whether a script succeeds on a host, where `docker` reaches that host's engine. */
  async succeeds(host: number, script: string): Promise<boolean> {
    const { machine, socket } = this.engines[host - 1]!
    const env = { ...process.env, DOCKER_HOST: `unix://${socket}` }
    return (await text(machine.spawn('sh', ['-c', `(${script}) >/dev/null 2>&1 && echo yes`], { env }).stdout!)) !== ''
  }

  /** The starts and signals that the service's tasks have recorded, once there are that many. */
  journal(service: string, length = 1): Promise<readonly string[]> {
    const file = `${this.dir}/journal/${this.stack}_${service}`
    return eventually(`the journal of ${this.stack}_${service} has ${length} entries`, () => {
      const entries = existsSync(file) ? readFileSync(file, 'utf8').split('\n').slice(0, -1) : []
      return entries.length >= length && entries
    })
  }
}
