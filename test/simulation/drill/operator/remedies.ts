/**
 * Recovers from destroyed disks and restores in the drill (the chaos test of examples/shop) by running exactly the commands that
 * skein's messages suggest. If skein suggests none, or the command does not help, the wait times out and the drill fails.
 *
 * `operator` runs commands on the host `desk`. Its `insist` retries one until it succeeds, and `waitUntil` polls until the
 * callback returns undefined. `journal.disturb` announces an expected outage, and returns the function that ends it. A ledger
 * lists the acknowledged writes that must exist, and `recover` resets that list after a loss.
 */
import { runningOn } from '../checkers/containers.js'
import { type Host, peerDir } from '../site/host.js'
import type { Operator } from './operator.js'

/** Joins a host with an empty directory under its old name. */
export async function rejoin(operator: Operator, host: Host): Promise<void> {
  await recoverIfAlone(operator)
  host.join = (await operator.insist(['invite', 'manager', '--quiet'])).stdout.trim()
  host.peer.start()
  let joined: (() => void) | undefined
  await operator.waitUntil(`${host.name} has joined`, async () => {
    const { lastOutput } = host.peer
    // While the old node still has the name, the join fails with a message that suggests `skein node rm`.
    const [command] = commandsIn(lastOutput, 'node rm')
    if (command !== undefined) {
      operator.transcript.record(`    ${host.name} says: ${lastOutput}`)
      await host.peer.stop()
      joined ??= operator.checker.journal.disturb('removal', host.name)
      await operator.skein(command)
      host.peer.start()
    }
    const { code, stderr } = await host.run(['skein', 'status', '--timeout', '5s'])
    return code === 0 ? undefined : lastOutput || stderr
  })
  joined?.()
}

/** The recovery in progress, which two rejoining hosts share. */
const recoveries = new WeakMap<Operator, Promise<void>>()

/**
 * With two of the three disks destroyed, the quorum is lost for good. Runs `skein raft recover` on the surviving host, as
 * docs/concepts/failures.md describes.
 */
async function recoverIfAlone(operator: Operator): Promise<void> {
  const { desk, site } = operator
  if (site.hosts.filter((host) => host.hasIdentity).length > 1 && !recoveries.has(operator)) return
  const recover = async (): Promise<void> => {
    const repaired = operator.checker.journal.disturb('cluster')
    await desk.peer.stop()
    await operator.skein(['raft', 'recover', peerDir, '--yes'], { asPeer: true })
    desk.peer.start()
    await operator.waitForPeer()
    repaired()
    recoveries.delete(operator)
  }
  if (!recoveries.has(operator)) recoveries.set(operator, recover())
  await recoveries.get(operator)
}

/** Restarts the services whose data was destroyed. The cache starts empty, and the database is loaded from the last dump. */
export async function replaceData(operator: Operator, lost: readonly DataKind[]): Promise<void> {
  await Promise.all(lost.map((errand) => waitForData(operator, errand)))
  if (lost.includes('cart')) operator.checker.data.ledgers.cart.recover([])
  if (lost.includes('order')) await loadDump(operator)
}

/** `order` is the database's data, and `cart` is the cache's. */
type DataKind = 'order' | 'cart'

/**
 * Waits until the database or the cache runs, and meanwhile runs the `volume bind` or `volume move` that `skein task why`
 * suggests. `--empty` is used only for destroyed data.
 */
export async function waitForData(operator: Operator, dataKind: DataKind): Promise<void> {
  const { data } = operator.checker
  const { isLost } = data.ledgers[dataKind]
  const service = dataKind === 'order' ? 'db' : 'cache'
  let hasFollowedAdvice = false
  await operator.waitUntil(`${service} runs`, async () => {
    if ((await runningOn(operator.site.hosts)).some((each) => each.service === service)) return undefined
    if (hasFollowedAdvice) return 'the remedy did not help'
    const advice = (await operator.desk.run(['skein', 'task', 'why', `shop_${service}.1`, '--wide'])).stdout
    const [back] = isLost ? [] : commandsIn(advice, 'volume move')
    const command =
      back ??
      commandsIn(advice, 'volume bind').find(
        (args) => args.includes('--empty') === isLost && args.includes('shop_db-data') === (service === 'db'),
      )
    if (command === undefined) return advice
    operator.transcript.record(`    skein says: ${advice.split('\n')[0]}`)
    if (isLost && service === 'db') data.acceptEmptyDatabase()
    // skein prints the placeholder NODE if it cannot tell which node has the data.
    hasFollowedAdvice =
      (await operator.skein(command.map((word) => (word === 'NODE' ? (data.owners[dataKind] ?? word) : word)))).code === 0
    return 'the remedy failed'
  })
}

async function loadDump(operator: Operator): Promise<void> {
  const { sql = '', orders = [] } = operator.dump ?? {}
  const psql = ['psql', '-U', 'shop', '--quiet', '--single-transaction', '-v', 'ON_ERROR_STOP=1', '-f', '-']
  await operator.insist(['task', 'exec', '--interactive', 'shop_db', '--', ...psql], { input: sql })
  operator.checker.data.ledgers.order.recover(orders)
}

/** The arguments after `skein` of each quoted command that begins with `subcommand`. Pure. */
export function commandsIn(text: string, subcommand: string): readonly string[][] {
  const quoted = [...text.matchAll(/`skein ([^`]+)`/g)]
    .map(([, commandLine = '']) => commandLine)
    .filter((commandLine) => commandLine.startsWith(subcommand))
  return quoted.map((commandLine) => [...commandLine.matchAll(/'([^']*)'|\S+/g)].map(([word, inner]) => inner ?? word))
}
