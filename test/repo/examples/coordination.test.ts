/**
 * Runs the examples express-app, nightly-report and invoice-lock as real processes. `start` spawns a file of `examples/`, and
 * collects its stdout in `text`.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { connect, makeFoundingToken } from '../../../lib/index.js'
import { eventually, freshDir } from '../../support/cluster.js'
import { freePorts } from '../../support/ports.js'
import { start } from './start.js'

t.setTimeout(240_000)

// Three instances share sessions and a limit of three logins a minute. Each login queues a job that increments `greeted`. Only
// the leader polls `mailbox/new`, and it prints `handled` for each file.
t.test('express-app: sessions, a rate limit, a queue and the leader’s work outlive a kill', async (t) => {
  const [dir, ports] = [freshDir(t), await freePorts(6)]
  const addresses = ports.slice(3).map((port) => `127.0.0.1:${port}`)
  const SKEIN_JOIN = `skein://${makeFoundingToken()}@${addresses.join(',')}`
  const shared = { SKEIN_JOIN, SESSION_SECRET: 'only for this test' }
  const apps = addresses.map((SKEIN_LISTEN, at) =>
    start(t, 'express-app/app.mjs', dir, { NAME: `app${at}`, PORT: String(ports[at]), SKEIN_LISTEN, ...shared }),
  )
  const leader = await eventually('all show the same leader, which polls', async () => {
    const pages = await Promise.all(ports.slice(0, 3).map(async (port) => (await fetch(`http://127.0.0.1:${port}`)).json()))
    const [name, ...others] = new Set(pages.map((page) => (page as { leader: string }).leader))
    return others.length === 0 ? apps.find(({ text }) => text.includes(`${name} polls`)) : undefined
  })
  const urls = ports.slice(0, 3).map((port) => `http://127.0.0.1:${port}`)
  const logIn = (url: string, user: string) => fetch(`${url}/login/${user}`, { method: 'POST' })
  const me = async (url: string, login: Response) => {
    const cookie = login.headers.getSetCookie()[0]?.split(';')[0] ?? ''
    return (await (await fetch(`${url}/me`, { headers: { cookie } })).json()) as { user: string; greeted: number }
  }
  t.equal((await fetch(`${urls[0]}/me`)).status, 401)
  t.equal((await logIn(urls[0]!, 'no%20name')).status, 400)
  const ada = await logIn(urls[apps.indexOf(leader)]!, 'ada')
  for (const mail of ['before', 'after']) {
    writeFileSync(join(dir, 'mailbox/new', mail), 'hello')
    await eventually(mail, async () => apps.some(({ text }) => text.includes(`handled ${mail}`)))
    await leader.end('SIGKILL')
  }
  const [first, second] = urls.filter((_, at) => apps[at] !== leader) as [string, string]
  const grace = await logIn(first, 'grace')
  // The rejected name counted too, so eve's is the fourth login.
  t.same([ada.status, grace.status, (await logIn(second, 'eve')).status], [200, 200, 429], 'the limit counts in all processes')
  const pages = await eventually('both are greeted', async () => {
    const pages = await Promise.all([me(first, ada), me(second, grace)])
    return pages.every(({ greeted }) => greeted > 0) ? pages : undefined
  })
  t.same(pages, [
    { user: 'ada', greeted: 1 },
    { user: 'grace', greeted: 1 },
  ])
  t.same(await Promise.all(apps.filter((app) => app !== leader).map((app) => app.end('SIGTERM'))), [0, 0])
  t.same(apps.flatMap(({ text }) => text.match(/handled \w+/g) ?? []).sort(), ['handled after', 'handled before'])
})

t.test('nightly-report: each report is written once, also across a handover', async (t) => {
  const [dir, SCHEDULE] = [freshDir(t), '* * * * * *']
  const first = start(t, 'nightly-report/report.mjs', dir, { SCHEDULE })
  const SKEIN_JOIN = await eventually('the join string', async () => /SKEIN_JOIN=(\S+)\n/.exec(first.text)?.[1])
  const others = ['second', 'third'].map((NAME) => start(t, 'nightly-report/report.mjs', dir, { SCHEDULE, SKEIN_JOIN, NAME }))
  await using client = await connect(SKEIN_JOIN)
  await eventually('three voters', async () => (await client.clusterStatus()).quorum.voters === 3 && first.text.includes('wrote'))
  t.equal(await first.end('SIGTERM'), 0)
  await eventually('another writer', async () => others.some(({ text }) => text.includes('wrote')))
  const files = [first, ...others].flatMap(({ text }) => text.match(/reports\/\S+/g) ?? [])
  t.equal(new Set(files).size, files.length)
  t.match(readFileSync(join(dir, files[0]!), 'utf8'), /^first \w+$/m)
})

// One process freezes while it holds a lock. A second takes over with a higher fencing token and writes 200. The first then
// wakes, and tries to write 100.
t.test('invoice-lock: SQLite rejects a write with an old fencing token', async (t) => {
  const main = start(t, 'invoice-lock/main.mjs', freshDir(t))
  t.equal(await main.exitCode, 0)
  t.match(main.text, /accepted total 200\n.*refused total 100\nthe total is 200\n$/)
})
