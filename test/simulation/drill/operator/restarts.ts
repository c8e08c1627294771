/**
 * Restarts, kills and upgrades peers in the drill (the chaos test of examples/shop). If a peer runs with `--keep-tasks` and no
 * other action overlaps, the restart must be seamless: no request may fail.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { checkSeamless } from '../checkers/seamless.js'
import { findDifference } from '../checkers/truth.js'
import { type Host, unit } from '../site/host.js'
import type { PeerEnd } from '../steps.js'
import type { Operator } from './operator.js'

/** `end` says whether the peer (the host's skein process) stops its tasks, keeps them, or is killed. */
export async function restartPeer(operator: Operator, host: Host, end: PeerEnd, isOverlapped: boolean): Promise<void> {
  const isSeamless = end !== 'stop-tasks' && !isOverlapped
  await setKeepTasks(operator, [host], end !== 'stop-tasks')
  const play = (): Promise<void> => (end === 'crash' ? crash(operator, host) : restart(operator, host))
  await (isSeamless ? seamlessly(operator, play) : withOutageAllowed(operator, host, play))
}

/** Upgrades between two builds of this release, as in docs/guides/upgrade.md. */
export async function upgradeBuild(operator: Operator): Promise<void> {
  const { hosts } = operator.site
  await setKeepTasks(operator, hosts, true)
  await seamlessly(operator, async () => {
    for (const host of hosts) {
      host.release = host.release === 'current' ? 'rebuilt' : 'current'
      await restart(operator, host)
      await operator.waitForCluster()
    }
  })
}

/** `--keep-tasks` is a start-up flag, so each peer that runs with the other setting is restarted. */
async function setKeepTasks(operator: Operator, hosts: readonly Host[], keepsTasks: boolean): Promise<void> {
  for (const host of hosts.filter((each) => each.keepsTasks !== keepsTasks)) {
    await withOutageAllowed(operator, host, () => restart(operator, host, keepsTasks))
    await operator.waitForCluster()
    await operator.waitUntil('the shop answers', () => operator.checker.findUnserved())
  }
}

/** Runs `work` while the drill's checker tolerates the failed requests that a restart of this host's peer causes. */
async function withOutageAllowed({ checker }: Operator, host: Host, work: () => Promise<void>): Promise<void> {
  const repaired = checker.journal.disturb('peer', host.name, 'restart-peer')
  await work()
  repaired()
}

/**
 * Runs `work` with no outage allowed. It first waits until all clients are served and the right containers run. `checkSeamless`
 * then verifies that no container is replaced and no database connection is lost.
 */
async function seamlessly(operator: Operator, work: () => Promise<void>): Promise<void> {
  const { checker, site } = operator
  const untilSettled = (): Promise<void> =>
    operator.waitUntil(
      'the shop is calm',
      async () => checker.findUnserved() ?? (await findDifference(operator.shop, site.hosts)),
    )
  await untilSettled()
  // Earlier faults excuse nothing from here on, and the clients keep their WebSockets open.
  checker.journal.declareCalm()
  checker.holdsSocketsSinceMs = performance.now()
  await checkSeamless(site.hosts, checker.journal, async () => {
    await work()
    await operator.waitForCluster()
    await untilSettled()
  })
}

async function restart({ transcript }: Operator, host: Host, keepsTasks = host.keepsTasks): Promise<void> {
  transcript.record(`  ${host.name}: the peer stops and ${host.keepsTasks ? 'keeps' : 'stops'} its tasks`)
  await host.peer.stop()
  host.keepsTasks = keepsTasks
  host.peer.start()
  transcript.record(`  ${host.name}: the peer starts`)
}

async function crash({ transcript, checker }: Operator, host: Host): Promise<void> {
  transcript.record(`  ${host.name}: the peer is killed`)
  const repaired = checker.journal.disturb('crash', host.name)
  host.peer.kill()
  // Wait for the restart delay of the peer's systemd unit.
  await sleep(Number(unit.words('RestartSec')) * 1_000)
  repaired()
}
