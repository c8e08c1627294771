/**
 * The scripted operator of the drill, a chaos test of examples/shop on three hosts. It runs `skein` commands, checks their exit
 * codes, and tracks what should be running. `BrokenPromise` reports a violated guarantee, and an "exception" is an entry in the
 * drill's list of allowed failures.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { DrillChecker } from '../checkers/checker.js'
import { shopHost } from '../checkers/clients.js'
import { checkExit, failureCode, type IssuedCommand, migrationReason } from '../checkers/commands.js'
import type { ShopImages } from '../images/index.js'
import { writeSources } from '../images/shop.js'
import type { Output } from '../site/boot.js'
import type { Host, HostRunOptions } from '../site/host.js'
import type { Site } from '../site/site.js'
import type { Version } from '../steps.js'
import { BrokenPromise, secondsOf, type Transcript } from '../transcript.js'
import { type App, checkOut, type Shop, shopDir } from './shop.js'

/** Covers the longest outage of a second fault and the 45 s after it. Only a cluster that is stuck takes longer. */
const timeoutMs = 150_000

/**
 * The commands that run with `--format json`, because only JSON includes a failure's reason code. Nothing else reads their
 * output.
 */
const withReasons = /^(volume|node|rollout|backup|service rollback) /

export class Operator {
  readonly site: Site
  readonly checker: DrillChecker
  readonly transcript: Transcript
  /** The host on which commands run. Each step chooses one that its faults do not affect. */
  desk: Host
  /** What should run. */
  shop: Shop
  /** The earlier good versions of the app under its present name, oldest first. */
  earlierApps: App[] = []
  /** The app's last update may have been rolled back by skein, which then refuses a plain rollback. */
  mayBeRolledBack = false
  /** The last cluster backup, with the values of this class's fields that a restore brings back. */
  backup:
    | {
        readonly bytes: Buffer
        readonly shop: Shop
        readonly earlierApps: readonly App[]
        readonly built: readonly string[]
        readonly isRolledBack: boolean
      }
    | undefined
  /** `orders` were acknowledged before the dump began. */
  dump: { readonly sql: string; readonly orders: readonly string[] } | undefined
  /** A host that this step destroys stays away at least this long. */
  rejoinAfterMs = 0
  /** The cluster builds the app, and stores its images. Otherwise they come from the registry. */
  readonly builds: boolean
  /** The step includes a registry outage, so new versions of the app must come from the registry. */
  needsRegistry = false
  /** The images that a deploy has built. Another host would build another image of the same files. */
  built = new Set<string>()
  readonly #images: ShopImages
  #edits = 0

  constructor(
    parts: { site: Site; checker: DrillChecker; transcript: Transcript; images: ShopImages },
    pushedImage: string | undefined,
  ) {
    this.builds = pushedImage === undefined
    this.site = parts.site
    this.checker = parts.checker
    this.transcript = parts.transcript
    this.#images = parts.images
    this.desk = this.site.host('h1')
    const source = pushedImage === undefined ? builtRelease('v0', 'good') : { release: 'v0', image: pushedImage }
    const app = { ...source, key: 'key-0', label: 'label-0' }
    this.shop = { app, replicas: 2, names: { app: 'app', web: 'web' }, isWebBroken: false, dbSetting: 0 }
  }

  /** A number that no earlier edit had. */
  nextEdit(): number {
    return ++this.#edits
  }

  /** A new version of the app: its files for the next deploy to build, or an image that a build server has pushed. */
  async release(version: Version): Promise<App> {
    const release = `v${this.nextEdit()}`
    if (this.builds && !this.needsRegistry) return { ...this.shop.app, ...builtRelease(release, version) }
    return { ...this.shop.app, release, build: undefined, image: await this.#images.release(release, version) }
  }

  /** Records that `shop` has replaced what ran. */
  adopt(shop: Shop): void {
    if (shop.app !== this.shop.app) this.mayBeRolledBack = false
    if (shop.names.app !== this.shop.names.app) this.earlierApps = []
    else if (shop.app !== this.shop.app) this.earlierApps.push(this.shop.app)
    this.shop = shop
  }

  /**
   * Writes the shop's files on `desk` and deploys them, building the app's image if necessary. `precondition` is a known reason
   * for the command to fail, such as a deliberately bad version.
   */
  async deploy(shop: Shop, flags: readonly string[] = [], precondition?: IssuedCommand['precondition']): Promise<Output> {
    const { image, build } = shop.app
    const isBuilding = build !== undefined && !this.built.has(image)
    checkOut(shop, this.desk)
    if (isBuilding) await writeSources(shop.app.release, build, this.desk.pathOf(shopDir))
    const args = ['stack', 'deploy', '-c', 'compose.yaml', ...(isBuilding ? [] : ['--no-build']), ...flags, 'shop']
    const output = await this.skein(args, { env: { SHOP_IMAGE: image, SHOP_HOST: shopHost }, cwd: shopDir }, precondition)
    if (output.code === 0) this.built.add(image)
    return output
  }

  /** Runs a command that must end, and may fail only with a code that an exception lists. */
  async skein(args: readonly string[], options?: HostRunOptions, precondition?: IssuedCommand['precondition']): Promise<Output> {
    const { journal, openCommands } = this.checker
    const typed = { line: args.join(' '), precondition, startMs: performance.now() }
    openCommands.add(typed)
    const needsReason = withReasons.test(typed.line) || (this.needsRegistry && typed.line.startsWith('stack deploy'))
    const output = await this.probe(needsReason ? [...args, '--format', 'json'] : args, options)
    openCommands.delete(typed)
    const code = output.code === 0 ? undefined : await this.#codeOf(output)
    if (code?.startsWith('ROLLED_BACK')) journal.record('deploy app', 'failed')
    // A tenant connects with its own key, and its stack has the same name.
    const changesShop = /^(stack deploy|service scale) /.test(typed.line) && options?.env?.SKEIN_CONNECT === undefined
    if (code === undefined && changesShop) journal.record('deploy app', 'succeeded')
    this.checkExit(typed, code)
    return output
  }

  /**
   * Checks that a command succeeded, or failed in an allowed way.
   * @throws BrokenPromise
   */
  checkExit(typed: IssuedCommand, code: string | undefined): void {
    const unexpected = checkExit(typed, code, this.checker.journal)
    if (unexpected !== undefined) throw new BrokenPromise('progress', unexpected)
  }

  /**
   * The failure's code as the exceptions list it, such as `PRECONDITION/no-rollback`. A rollback gets a reason if the migration
   * (the pre-deploy task) caused it.
   */
  async #codeOf({ stdout, stderr }: Output): Promise<string> {
    const [, code] = /^✖ (ERR_SKEIN_\w+|UNEXPECTED):/m.exec(stderr) ?? []
    if (code !== 'ERR_SKEIN_ROLLED_BACK') return failureCode(code, /"code":"ERR_SKEIN_\w+","reason":"([\w-]+)"/.exec(stdout)?.[1])
    type Inspected = { id: string; rollout?: { failedTask?: string } }
    const app = await this.read<Inspected>('service', 'inspect', `shop_${this.shop.names.app}`)
    // A task's id begins with that of its service, and the pre-deploy task has a service of its own.
    return failureCode(code, app?.rollout?.failedTask?.startsWith(app.id) === false ? migrationReason(stderr) : undefined)
  }

  /**
   * Runs a command and leaves the exit code for the caller to check. The transcript gets the code, and after a failure the last
   * lines of stderr.
   */
  async probe(args: readonly string[], options?: HostRunOptions): Promise<Output> {
    const startMs = performance.now()
    this.transcript.record(`  ${this.desk.name}$ skein ${args.join(' ')}`)
    const output = await this.desk.run(['skein', ...args], options)
    const text = output.code === 0 ? '' : `\n${output.stderr.trim().split('\n').slice(-8).join('\n')}`
    this.transcript.record(`    exit ${output.code} after ${secondsOf(performance.now() - startMs)}${text}`)
    return output
  }

  /** Retries a command until it succeeds, for example while the cluster has no quorum. */
  async insist(args: readonly string[], options?: HostRunOptions): Promise<Output> {
    let output: Output | undefined
    await this.waitUntil(`skein ${args.join(' ')} succeeds`, async () => {
      output = await this.skein(args, options)
      return output.code === 0 ? undefined : output.stderr
    })
    return output as Output
  }

  /** Runs a query and parses its JSON output. Returns undefined if it fails. Only failures appear in the transcript. */
  async read<T>(...args: readonly string[]): Promise<T | undefined> {
    const timeout = args.includes('--timeout') ? [] : ['--timeout', '10s']
    const { code, stdout, stderr } = await this.desk.run(['skein', ...args, '--format', 'json', ...timeout])
    if (code !== 0) this.transcript.record(`    skein ${args.join(' ')}: exit ${code}: ${(stderr || stdout).trim()}`)
    return code === 0 ? (JSON.parse(stdout) as T) : undefined
  }

  /** Polls until `findBlocker` returns undefined instead of a reason to keep waiting. A timeout fails the drill. */
  async waitUntil(what: string, findBlocker: () => Promise<string | undefined> | string | undefined): Promise<void> {
    const untilMs = performance.now() + timeoutMs
    for (let blocker = await findBlocker(); blocker !== undefined; blocker = await findBlocker()) {
      if (performance.now() > untilMs) {
        this.transcript.record(`    ${this.desk.name}$ skein doctor\n${(await complaintsOf(this.desk, ['doctor'])).join('\n')}`)
        throw new BrokenPromise('rest', `waited ${secondsOf(timeoutMs)} in vain until ${what}: ${blocker}`)
      }
      await sleep(1_000)
    }
  }

  waitForPeer(): Promise<void> {
    return this.waitUntil(`the peer of ${this.desk.name} runs`, async () =>
      (await this.read('status')) ? undefined : this.desk.peer.lastOutput,
    )
  }

  /** Waits until three managers are ready and vote. `skein doctor` checks this too, but it runs containers on every host. */
  waitForCluster(): Promise<void> {
    return this.waitUntil('the cluster is whole', async () => {
      const nodes = (await this.read<{ items: { name: string; state: string; raft?: string }[] }>('node', 'ls'))?.items ?? []
      const states = nodes.map(({ name, state, raft }) => `${name} is a ${state} ${raft}`)
      if (states.filter((each) => /a ready (voter|leader)$/.test(each)).length < 3) return states.join(', ')
      const { reachable = 0 } = (await this.read<{ quorum: { reachable: number } }>('status'))?.quorum ?? {}
      return reachable === 3 ? undefined : `${reachable} managers are reachable`
    })
  }
}

function builtRelease(release: string, build: Version): Pick<App, 'release' | 'image' | 'build'> {
  return { release, image: `shop:${release}`, build }
}

/** The lines of a command that report a problem. */
async function complaintsOf(host: Host, args: readonly string[]): Promise<readonly string[]> {
  const { stdout, stderr } = await host.run(['skein', ...args, '--wide', '--timeout', '20s'])
  const lines = [...stdout.split('\n').filter((line) => /[✖○]|^(warning|broken)/.test(line)), ...stderr.split('\n')]
  // The warning about an old Node version names every host, and explains no outage.
  return lines.filter((line) => line.trim() !== '' && !line.includes('not checked') && !line.startsWith('○ runtime'))
}
