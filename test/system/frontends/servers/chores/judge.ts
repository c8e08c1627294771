/**
 * Performs chores on a server, and judges three promises after each, as a user would see them:
 *
 * 1. The shops serve again by themselves, or within a minute `skein status` names the cause and a remedy that works.
 * 2. No data is lost that plain Compose would keep.
 * 3. Deploying the unchanged files succeeds, and restarts nothing without a warning.
 *
 * `SKEIN_CHORES` selects chores by a pattern. `SKEIN_CHORES_PACKAGE` is the npm archive of another skein to test.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import t, { type Test } from 'tap'
import type { Problem } from '../../../../../lib/index.js'
import { eventually } from '../../../../support/engine.js'
import { needsPrograms } from '../../../../support/programs.js'
import { serversBlocker } from '../../../../support/servers.js'
import { type Mode, modes, ShopServer } from './shop.js'
import type { Chore, Untested } from './table.js'

interface Remedy {
  readonly command: string
  /** Undefined if the problem is the server's. */
  readonly shop: Mode | undefined
}

const promisedMs = 60_000
/** skein looks at the engine and the firewall every 5 s, so a shop that serves for less time may still be broken by its reaction. */
const steadyMs = 6_000

export function testChores(chores: readonly (Chore | Untested)[]): void {
  const pattern = new RegExp(process.env.SKEIN_CHORES ?? '')
  const blocker = serversBlocker('/opt/packages') ?? needsPrograms('docker-registry', 'busybox', 'curl').skip
  let server: ShopServer | undefined
  t.teardown(() => server?.servers.stop())
  for (const [index, chore] of chores.entries()) {
    if (!pattern.test(chore.name)) continue
    t.test(chore.name, { skip: 'skip' in chore ? `untested: ${chore.skip}` : blocker }, async (t) => {
      const used = server ?? (await ShopServer.start(process.env.SKEIN_CHORES_PACKAGE))
      server = undefined
      try {
        await judge(t, used, chore as Chore, `row${index}`)
        if (t.passing()) server = used
      } finally {
        // After a failure, the next chore gets a new server.
        if (server === undefined) await used.servers.stop()
      }
    })
  }
}

async function judge(t: Test, server: ShopServer, chore: Chore, row: string): Promise<void> {
  const stored = await Promise.all(modes.map((mode) => eventually(`the ${mode} shop takes a row`, () => server.visit(mode, row))))
  await (typeof chore.does === 'string' ? server.run(chore.does) : chore.does(server))

  const { down, remedies, problems } = await recover(server, chore)
  for (const [at, mode] of modes.entries()) {
    const own = remedies.flatMap(({ command, shop = mode }) => (shop === mode ? command : []))
    const how = own.length === 0 ? 'by itself' : `after ${own.join('; ')}`
    const story = problems.map(({ title, detail, remedy }) => `${title}: ${detail} → ${remedy}`).join('\n')
    if (!t.notOk(down.includes(mode), `${mode}: the shop serves again ${how}`, { story, replay: replayOf(chore) })) continue

    const before = await server.runs()
    const { code, stdout, stderr } = await server.deploy(mode)
    const output = stdout + stderr
    const after = await server.runs()
    const restarted = before.flatMap((run) => (after.includes(run) ? [] : (run.split(' ')[0] as string)))
    const warnings = output.split('\n').filter((line) => /warning.*restart/i.test(line))
    const unannounced = restarted.filter((service) => !warnings.some((line) => line.includes(service)))
    const what = restarted.length === 0 ? 'nothing' : `only with a warning (${restarted.join(', ')})`
    t.same({ code, unannounced }, { code: 0, unannounced: [] }, `${mode}: a deploy succeeds, and restarts ${what}`, {
      story: output,
    })

    const rows = await eventually(`the ${mode} shop serves after the deploy`, () => server.visit(mode), promisedMs)
    // Only Compose mode promises to keep a container's own files.
    const isKept = (place: string): boolean =>
      place.endsWith(' named') || (!chore.removesContainers && (place.endsWith(' unnamed') || mode === 'compose'))
    const lost = [...(stored[at] ?? [])].filter(
      ([place, old]) => isKept(place) && !old.every((each) => rows.get(place)?.includes(each)),
    )
    t.same(
      lost.map(([place]) => place),
      [],
      `${mode}: no data is lost`,
    )
  }
  if (chore.undo !== undefined) await server.run(chore.undo)
}

/** Watches the shops, and carries out each remedy that the status gives for the chore's cause. A remedy gets another minute. */
async function recover(server: ShopServer, { cause }: Chore) {
  const remedies: Remedy[] = []
  let problems: readonly Problem[] = []
  let untilMs = performance.now() + promisedMs
  for (let upSinceMs: number | undefined; ; await sleep(1_000)) {
    const answers = await Promise.all(modes.map((mode) => server.visit(mode)))
    const down = modes.filter((_, at) => answers[at] === undefined)
    upSinceMs = down.length > 0 ? undefined : (upSinceMs ?? performance.now())
    if (upSinceMs !== undefined && performance.now() - upSinceMs < steadyMs) continue
    if (upSinceMs !== undefined || performance.now() > untilMs) return { down, remedies, problems }
    problems = await server.problems()
    for (const { title, detail, remedy } of problems) {
      const commands = cause?.test(`${title} ${detail}`) ? commandsIn(`${detail} ${remedy}`) : []
      const shop = modes.find((mode) => title.includes(`${mode}_`))
      for (const command of commands) {
        if (remedies.some((done) => done.command === command && done.shop === shop)) continue
        remedies.push({ command, shop })
        // The next visit shows whether the command has worked.
        await (command.startsWith('skein') ? server.type(command, shop ?? 'swarm') : server.run(command).catch(() => {}))
        untilMs = performance.now() + promisedMs
      }
    }
  }
}

/** The commands that change something. Advice to read a log is no remedy. */
function commandsIn(remedy: string): readonly string[] {
  const command =
    /skein compose start|skein service (?:restart|start) \S*\w|docker (?:unpause|start) \S*\w|systemctl restart \S*\w/g
  return remedy.match(command) ?? []
}

function replayOf({ name }: Chore): string {
  return `SKEIN_CHORES="^${name}$" npm run test:release -- system/frontends/servers/chores`
}
