/**
 * Tests in Chromium what the dashboard shows to each role while a node, the quorum, all managers and its own server are lost. `up`
 * starts a peer in a process of its own, and `skein` any other command.
 */
import type { Page } from 'playwright-core'
import t from 'tap'
import { createQueue } from '../../../../lib/features/queues/index.js'
import { connect } from '../../../../lib/index.js'
import { keyRoles } from '../../../../lib/model/tenants/access-key.js'
import { cleanups, skein, up } from '../../../cluster/features/web/dashboard-site.js'
import { launchBrowser, noBrowser, openPage } from '../../../support/browser.js'
import { eventually } from '../../../support/cluster.js'
import { freePort } from '../../../support/ports.js'
import { saveScreenshots } from './screenshots.js'

/** Method names, deadlines and the browser's own errors. */
const rawError = /refused|within \d+ ms|Failed to fetch|network error|ERR_SKEIN/

t.setTimeout(600_000)
t.test('outages in a browser', { skip: noBrowser, timeout: 600_000 }, async (t) => {
  const start = async (name: string, ...flags: string[]) => {
    const listen = ['--listen', `127.0.0.1:${await freePort()}`]
    const node = { ...(await up(name, ...listen, ...flags)), restart: async () => Object.assign(node, await up(name, ...listen)) }
    return node
  }
  const a = await start('a')
  const [b, c] = [await start('b', '--join', a.invite.manager), await start('c', '--join', a.invite.manager)]
  const client = await connect(a.invite.manager)
  cleanups.push(() => client[Symbol.asyncDispose]())
  await eventually('three managers vote', async () => (await client.clusterStatus()).quorum.voters === 3)
  const task = { command: ['sh', '-c', 'echo hello from c; exec sleep 600'] }
  const placement = { constraints: ['node.name == c'] }
  await client.services.create({ name: 'web', task, placement, update: { monitorMs: 1 } }, { wait: true })
  await createQueue(client, 'mail').add(null, { id: 'ann' })
  const browser = await launchBrowser()
  cleanups.push(() => browser.close())
  const server = skein('dashboard', '--connect', a.invite.manager)
  const { url } = await server.next()
  const go = (page: Page, address: string) => page.goto(`${page.url().split('#')[0]}#/${address}`)
  const open = async (address: string): Promise<Page> => {
    const { page } = await openPage(browser, address)
    page.setDefaultTimeout(90_000)
    return page
  }
  const badge = (page: Page, state: string) => page.locator('header').getByText(state, { exact: true }).waitFor()

  const operator = await open(url)
  const pages = new Map([['operator’s link', operator]])
  for (const role of keyRoles) {
    const { key } = await client.access.create({ name: role, role })
    const page = await open(url.split('#')[0])
    await page.getByLabel('Access key').fill(key)
    await page.keyboard.press('Enter')
    pages.set(role, page)
    if (role === 'viewer' || role === 'coordinator')
      pages.set(`link of a ${role}`, await open((await skein('dashboard', '--connect', key).next()).url))
  }
  for (const page of pages.values()) {
    await badge(page, 'live')
    await go(page, 'queues/default/mail')
    await page.getByRole('heading', { name: 'Queue mail' }).waitFor()
  }

  await t.test('the lines of a node return with it', async (t) => {
    await c.end('SIGTERM')
    await eventually('c is down', async () => (await client.nodes.get('c')).state === 'down')
    await go(operator, 'logs/web')
    const notice = operator.getByText('c did not respond')
    await notice.waitFor()
    await c.restart()
    await notice.waitFor({ state: 'detached' })
    await operator.getByRole('log').locator('[title*=".1.1 on c"]').waitFor()
    t.match(await operator.getByRole('log').textContent(), 'hello from c')
    await saveScreenshots(operator, 'logs')
  })

  await t.test('without a quorum, every role sees the notice, grey data and no enabled action', async (t) => {
    await go(operator, 'services/web')
    await operator.getByRole('button', { name: 'Scale web' }).click()
    await c.end('SIGTERM')
    await b.end('SIGKILL')
    for (const [role, page] of pages) {
      await page.getByText('No leader. The page shows the last known state, in grey.').waitFor()
      await badge(page, 'out of date')
      if (['coordinator', 'deployer', 'admin'].includes(role)) {
        await page.getByText('Cannot be read').waitFor()
        t.ok(await page.getByRole('button', { name: 'Cancel job ann' }).isDisabled(), role)
      }
      t.equal(await page.locator('main.old').count(), 1, role)
      t.equal(await page.locator('main button[aria-label]:enabled').count(), 0, role)
      t.notMatch(await page.innerText('body'), rawError, role)
      if (role === 'coordinator' || page === operator) await saveScreenshots(page, `no-quorum-${role.slice(0, 8)}`)
    }
    t.ok(await operator.locator('dialog [type=submit]').isDisabled(), 'an open dialog cannot be confirmed')
  })

  await t.test('with the quorum, every page is live again', async (t) => {
    await b.restart()
    for (const page of pages.values()) {
      await page.getByText('Cannot be read').first().waitFor({ state: 'detached' })
      await badge(page, 'live')
    }
    await operator.locator('dialog [type=submit]:enabled').waitFor()
    await operator.keyboard.press('Escape')
    await go(operator, '')
    await operator.locator('#managers', { hasText: '2 / 3' }).waitFor()
    t.equal(await operator.locator('dialog').count(), 0)
  })

  await t.test('without managers, every card is marked as last known', async (t) => {
    await b.end('SIGKILL')
    await operator.locator('#leader', { hasText: 'none' }).waitFor()
    await a.end('SIGKILL')
    await operator.getByText('No manager is responding').waitFor()
    for (const [role, page] of pages) {
      await page.getByText('Cannot read the cluster’s state: no manager responds.').waitFor()
      t.notMatch(await page.innerText('body'), rawError, role)
    }
    t.strictSame(new Set(await operator.locator('.figures small').allTextContents()), new Set(['last known']))
    await saveScreenshots(operator, 'no-managers')
  })

  await t.test('without its server, every page says so', async (t) => {
    await server.end('SIGKILL')
    for (const role of ['operator’s link', ...keyRoles]) {
      const page = pages.get(role) as Page
      await page.getByText('The dashboard’s server is not responding. Reconnecting.').waitFor()
      t.notMatch(await page.innerText('body'), rawError, role)
    }
    t.equal(await operator.locator('.problem.bad').count(), 0, 'no problem is shown as certain')
  })
})
