/** Plays one row of the table of remedies: causes a problem, runs the commands that it prints, and sees it go. */
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { Test } from 'tap'
import type { Clock } from '../../../../../lib/base/clock.js'
import { pause } from '../../../../../lib/base/pause.js'
import type { CliDeps } from '../../../../../lib/frontends/cli/index.js'
import { buildProgram } from '../../../../../lib/frontends/cli/program.js'
import { type Cluster, inlineDriver, type Peer, type PeerOptions, type Problem } from '../../../../../lib/index.js'
import type { InlineContext } from '../../../../../lib/runtime/drivers/index.js'
import { fakeDeps, run } from '../../../../support/cli/fake-deps.js'
import { freshDir } from '../../../../support/cluster.js'
import { commandsIn } from '../../../../support/printed-commands.js'

/** Virtual or real time and network. */
export interface World extends Pick<CliDeps, 'connect'> {
  readonly clock: Clock
  /** @param timers Replaces parts of the peer's clock. Only in virtual time. */
  createPeer(options: PeerOptions, timers?: Partial<Clock>): Promise<Peer>
  /** Moves the peers' date ahead. Only in virtual time. */
  skipDays?(days: number): void
}

export interface Row {
  /** The first segment of the problem's id. */
  readonly topic: string
  readonly name: string
  /** Tells apart problems of one topic whose remedies read the same. */
  readonly title?: RegExp
  /** A problem that is listed in the detail of this one, which causes it. Its commands are run too. */
  readonly effect?: RegExp
  /** Matches the remedy, and also its text in the source, where `§` stands for each computed part. */
  readonly remedy: RegExp
  cause(scene: Scene): Promise<unknown>
  /** The commands that end the problem. Each is played by itself. The others only show something, and are run first. */
  readonly cures?: readonly string[]
  /** What the remedy leaves to the user, besides repairing the programs. */
  fix?(scene: Scene): Promise<unknown>
  /** What the user does after the cure, such as starting a peer again. */
  resume?(scene: Scene): Promise<unknown>
  /** Commands that are not run, each with the reason. */
  readonly skips?: Readonly<Record<string, string>>
}

/** A cluster of one manager, `m1`. Its apps are in a namespace, so that a command without `--namespace` fails. */
export class Scene {
  readonly t: Test
  readonly world: World
  peer!: Peer
  /** The servers of the program `http`. */
  readonly servers: Server[] = []
  /** Until the user repairs them, all programs but `serve` misbehave. */
  isBroken = true
  /** The values of the placeholders in commands, such as `ID`. */
  readonly values: Record<string, string> = {}
  readonly env: Record<string, string> = { SKEIN_PASSPHRASE: 'correct horse' }

  constructor(t: Test, world: World) {
    this.t = t
    this.world = world
  }

  get app(): Cluster {
    return this.peer.namespace('team')
  }

  pass(durationMs: number): Promise<void> {
    return pause(this.world.clock, durationMs)
  }

  async start(options: PeerOptions, timers?: Partial<Clock>): Promise<Peer> {
    const serve = async ({ signal }: InlineContext) => void (await once(signal, 'abort'))
    const crashAfter = (ms: number) => async (context: InlineContext) => {
      if (!this.isBroken) return context.args.includes('once') ? undefined : await serve(context)
      await pause(this.world.clock, ms, context.signal)
      throw new Error('broken')
    }
    const stuck = async (context: InlineContext) => (this.isBroken ? await serve(context) : undefined)
    const quits = async (context: InlineContext) => (this.isBroken ? undefined : await serve(context))
    const http = async (context: InlineContext) => {
      const server = createServer((_, response) => response.writeHead(this.isBroken ? 500 : 200).end())
      this.servers.push(server.listen(Number(context.env.PORT), '127.0.0.1'))
      await serve(context)
      server.close().closeAllConnections()
    }
    const inline = inlineDriver({ functions: { serve, stuck, quits, flaky: crashAfter(1), leaky: crashAfter(700_000), http } })
    const peer = await this.world.createPeer({ listen: '127.0.0.1:0', drivers: [inline], ...options }, timers)
    this.t.teardown(() => peer.stop())
    return peer
  }

  /** Replaces `peer`, which the commands then connect to. */
  async startManager(options: PeerOptions): Promise<void> {
    this.peer = await this.start(options)
    this.env.SKEIN_CONNECT = await this.peer.invite('manager')
  }

  async addWorker(name: string, options: PeerOptions = {}, timers?: Partial<Clock>): Promise<Peer> {
    const worker = await this.start({ name, dir: freshDir(this.t), join: await this.peer.invite('worker'), ...options }, timers)
    await this.until(`${name} is ready`, async () => (await this.peer.nodes.get(name)).state === 'ready')
    return worker
  }

  async until<T>(what: string, find: () => Promise<T | undefined | false>): Promise<T> {
    for (let waitedMs = 0; waitedMs < 800_000; waitedMs += 1_000) {
      const found = await find()
      if (found) return found
      await this.pass(1_000)
    }
    throw new Error(`timed out until ${what}: ${JSON.stringify(await this.problems())}`)
  }

  async problems(): Promise<readonly Problem[]> {
    return (await this.peer.problems()).items
  }

  async skein(words: readonly string[]) {
    const { clock, connect } = this.world
    const deps = fakeDeps({ cwd: freshDir(this.t), env: this.env, clock, connect })
    const code = await run(deps, '', ...words.map((word) => this.values[word] ?? word.replace(/^'(.*)'$/, '$1')))
    return { code, text: deps.out() + deps.err() }
  }
}

const program = await buildProgram(fakeDeps(), () => undefined)

/** These exit with 1 if they find what they are run for. */
const diagnoses = ['doctor', 'status', 'why', 'rollout status']

export function playAll(t: Test, world: World, rows: readonly Row[]): void {
  for (const row of rows)
    for (const cure of row.cures ?? [undefined])
      t.test(`${row.name}${cure ? `: skein ${cure}` : ''}`, { timeout: 120_000 }, (t) => play(new Scene(t, world), row, cure))
}

async function play(scene: Scene, row: Row, cure: string | undefined): Promise<void> {
  const { t } = scene
  await scene.startManager({ name: 'm1' })
  await scene.peer.namespaces.create({ name: 'team', allow: ['all'] })
  await row.cause(scene)
  const isOurs = ({ id, title, detail, remedy }: Problem) =>
    id.split('/')[0] === row.topic &&
    (row.title?.test(title) ?? true) &&
    (row.effect?.test(detail) ?? true) &&
    row.remedy.test(remedy.replaceAll('skein --namespace team ', 'skein '))
  const { id, detail, remedy } = await scene.until('the problem is listed', async () => (await scene.problems()).find(isOurs))
  const isListed = async () => (await scene.problems()).some((each) => each.id === id)
  const commands = commandsIn(program, row.effect ? `${detail}; ${remedy}` : remedy).filter(
    ({ name }) => row.skips?.[name] === undefined,
  )
  t.strictSame(
    commands.flatMap(({ name, mistakes, missing }) => [...mistakes, ...missing].map((fault) => `${name}: ${fault}`)),
    [],
    remedy,
  )
  for (const { name, words } of commands.filter((each) => !row.cures?.includes(each.name))) {
    const { code, text } = await scene.skein(words)
    t.ok(code === 0 || (code === 1 && diagnoses.includes(name) && !text.includes('ERR_SKEIN')), `skein ${words.join(' ')}`, {
      text,
    })
  }
  scene.isBroken = false
  if (cure !== undefined) {
    await scene.pass(3_000)
    t.ok(await isListed(), 'the problem does not go by itself')
  }
  await row.fix?.(scene)
  if (cure !== undefined) {
    const { words = ['missing'] } = commands.find(({ name }) => name === cure) ?? {}
    const { code, text } = await scene.skein(words)
    if (!t.equal(code, 0, `skein ${words.join(' ')}`, { text })) return
    await row.resume?.(scene)
  }
  await t.resolves(
    scene.until('the problem has gone', async () => !(await isListed())),
    'the problem goes',
  )
}
