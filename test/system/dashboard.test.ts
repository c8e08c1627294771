import { join } from 'node:path'
import t from 'tap'
import { dir, invite, manager, markup, skein, task, undo, up, worker } from '../cluster/dashboard-site.js'
import { launchBrowser, noBrowser, openPage } from '../support/browser.js'

t.test('in a browser', { skip: noBrowser }, async (t) => {
  const command = skein('dashboard', '--connect', invite.manager)
  const browser = await launchBrowser()
  undo.push(() => browser.close())
  const { url } = await command.next()
  const { page, problems } = await openPage(browser, url)
  const panel = (name: string) => page.getByRole('region', { name })
  const press = (name: string) => page.getByRole('button', { name, exact: true }).press('Enter')

  await t.test('labels and the logs of all replicas are shown as text', async (t) => {
    await page.getByText(`note=${markup}`).waitFor()
    await press('web')
    for (const slot of [1, 2]) await page.getByRole('log').getByText(`hello from ${slot} ${markup}`).waitFor()
    t.equal(await page.locator('img').count(), 0)
  })

  await t.test('an operator scales, rolls back, restarts and drains by keyboard', async (t) => {
    const confirm = async (verb: string, name: string): Promise<void> => {
      await press(`${verb} ${name}`)
      await page.getByRole('dialog').waitFor()
      await page.keyboard.press(verb === 'Scale' ? '3' : 'Tab')
      await page.keyboard.press('Enter')
      await page.locator('dialog').waitFor({ state: 'detached' })
    }
    await confirm('Scale', 'web')
    await panel('Services').getByText('3 / 3').waitFor()
    t.match(await panel('Timeline').locator('li', { hasText: 'web scaled' }).textContent(), /by operator/)
    await manager.services.update('web', (spec) => ({ ...spec, task: { ...task, env: { A: 'b' } } }))
    await confirm('Roll back', 'web')
    t.equal((await manager.services.get('web')).spec.task.env, undefined)
    await confirm('Restart', 'web')
    await panel('Timeline').getByText('web restarted').waitFor()
    await confirm('Drain', 'w1')
    t.equal((await manager.nodes.get('w1')).availability, 'drain')
  })

  await t.test('a used link is refused; a worker’s page only reads, and fits 320 px in dark and light', async (t) => {
    const other = await openPage(browser, url, { viewport: { width: 320, height: 640 }, reducedMotion: 'reduce' })
    t.match(await other.page.getByRole('alert').textContent(), /already used/)
    t.not((await command.next()).url, url)
    await other.page.goto(worker.dashboard!.link())
    await other.page.getByRole('button', { name: 'web', exact: true }).click()
    t.equal(await other.page.getByRole('button', { name: /Scale|Restart|Drain/ }).count(), 0)
    t.equal(await other.page.evaluate('document.documentElement.scrollWidth'), 320)
    t.equal(await other.page.evaluate('getComputedStyle(document.querySelector(".bar i")).transitionDuration'), '0s')
    const background = () => other.page.evaluate('getComputedStyle(document.body).backgroundColor')
    const light = await background()
    await other.page.emulateMedia({ colorScheme: 'dark' })
    t.not(await background(), light)
    await other.page.close()
  })

  await t.test('the page shows the death of the leader, and then its successor', async (t) => {
    const first = await up('a', '--http', '127.0.0.1:0')
    t.equal((await fetch(`http://${first.http}/livez`)).status, 200)
    const managers = [first, ...(await Promise.all(['b', 'c'].map((name) => up(name, '--join', first.invite.manager))))]
    const { page } = await openPage(browser, (await skein('dashboard', '--dir', join(dir, 'a')).next()).url)
    await page.locator('#managers', { hasText: '3 / 3' }).waitFor()
    // Usually the founder, which is the only manager that the command was given.
    const name = await page.locator('#leader', { hasText: /^[abc]$/ }).textContent()
    const killedMs = performance.now()
    await managers.find((each) => each.name === name).end('SIGKILL')
    await page.locator('#leader', { hasNotText: String(name) }).waitFor()
    t.comment(`shown after ${Math.round(performance.now() - killedMs)} ms`)
    await page.locator('#leader', { hasText: /^[abc]$/ }).waitFor()
    await page.getByText(`Node ${name} is`).first().waitFor()
    await page.close()
  })

  await t.test('after a reload, thousands of pending tasks are one line with their reason', async (t) => {
    await page.reload()
    await manager.services.create({
      name: 'big',
      task,
      mode: { replicas: 3_000 },
      placement: { constraints: ['node.labels.gpu == yes'] },
    })
    await press('big: 3000 tasks pending')
    t.match(await panel('Needs attention').textContent(), /gpu|constraint/)
    t.ok((await page.locator('*').count()) < 1_000)
  })

  await t.test('the page made no error and no foreign request, and says when its server is gone', async (t) => {
    t.strictSame(problems, [])
    t.equal(await command.end('SIGINT'), 0)
    await page.getByText('server does not answer').waitFor()
  })
})
