/**
 * Tests the pm2 recipe from docs/guides/pm2.md with real pm2. The code is extracted from that page, and merged into the
 * sample server from docs/guides/my-app.md.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { eventually } from '../../support/cluster.js'
import { page } from '../../support/documents.js'
import { freePort } from '../../support/ports.js'
import { installProject, run, slow } from './support.js'

const dir = await installProject(t, 'pm2')
const [PORT, ...peerPorts] = await Promise.all(Array.from({ length: 4 }, () => freePort()))
const samplesOf = (name: string, language = 'js') =>
  Array.from(page(name).matchAll(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, 'gs')), ([, code = '']) => code)
const recipe = (start: string, language?: string) =>
  samplesOf('guides/pm2', language).find((code) => code.startsWith(start)) ?? ''

/** Puts each of the recipe's lines in its place, and uses free ports. */
function serverText(): string {
  const [, start, listening, end] = /^(.*?)^(server\.once.*?)^(process\.disconnect.*)/ms.exec(recipe('// server.mjs')) ?? []
  return (samplesOf('guides/my-app')[0] ?? '')
    .replace(/^const peer = .*\n/m, () => start ?? '')
    .replace('// `ended`', (comment) => `${listening}${comment}`)
    .replace(/^await peer\.stop\(\)\n/m, (stop) => `${stop}console.log('stopped cleanly')\n${end}`)
    .replaceAll(/700\$\{n\}/g, () => `\${[${peerPorts}][n - 1]}`)
}

writeFileSync(join(dir, 'server.mjs'), serverText())
// Raise the timeout so far that a start which waits for it fails the test, on a machine of any speed.
writeFileSync(join(dir, 'ecosystem.config.cjs'), recipe('// ecosystem').replace('30_000', '3_000_000'))
const home = join(dir, '.pm2')
mkdirSync(home)
writeFileSync(join(home, 'touch'), '') // without it, pm2 reports its installation
const token = (await run(dir, [process.execPath, 'node_modules/.bin/skein', 'token', 'new'])).trim()
const variables = {
  PATH: `${join(dir, 'node_modules/.bin')}:${process.env.PATH}`,
  PM2_HOME: home,
  PM2_DISABLE_VERSION_CHECK: 'true',
  PM2_NO_INTERACTION: 'true',
  SKEIN_JOIN: `skein://${token}@${peerPorts.map((port) => `127.0.0.1:${port}`)}`,
  PORT: String(PORT),
}
const sh = (line: string) => run(dir, ['sh', '-c', line], variables)
const instances = async (): Promise<readonly { pm2_env: Record<string, unknown> }[]> => JSON.parse(await sh('pm2 jlist'))
const visit = () =>
  fetch(`http://127.0.0.1:${PORT}/`, { headers: { connection: 'close' } }).then(
    async (response) => (response.ok ? Number((await response.text()).split(' ')[1]) : undefined),
    () => undefined,
  )
const cleanStops = () =>
  [0, 1, 2].map((id) => readFileSync(join(home, `logs/app-out-${id}.log`), 'utf8').split('stopped cleanly').length - 1)

await t.test('pm2 starts three managers, restarts them under load, and stops them cleanly', slow, async (t) => {
  t.teardown(() => sh('pm2 kill'))
  await sh(recipe('pm2 start', 'sh'))
  await eventually('it serves', visit)

  let isRestarting = true
  const restart = sh(recipe('pm2 ls', 'sh')).finally(() => {
    isRestarting = false
  })
  const visits: (number | undefined)[] = []
  while (isRestarting) visits.push(await visit())
  await restart
  t.equal(visits.filter((count) => count === undefined).length, 0, 'no visit fails during a restart')
  t.same(cleanStops(), [1, 1, 1])
  t.match(await instances(), Array(3).fill({ pm2_env: { status: 'online', restart_time: 1 } }))

  const last = (await visit()) as number
  await sh('pm2 stop app')
  t.same(cleanStops(), [2, 2, 2])
  await sh('pm2 start app')
  t.ok((await eventually('it serves again', visit)) > last, 'the count outlasts a full stop')

  await sh('pm2 save && pm2 kill && pm2 resurrect')
  t.ok((await eventually('it serves after a reboot', visit)) > last + 1)

  writeFileSync(join(dir, 'ecosystem.config.cjs'), recipe('// ecosystem').replace('30_000', '10_000'))
  await sh('pm2 delete app && pm2 start ecosystem.config.cjs')
  const beforeReload = await eventually('it serves with a shorter timeout', visit)
  await sh('pm2 reload app')
  t.ok((await eventually('it serves after a reload', visit)) > beforeReload)
})
