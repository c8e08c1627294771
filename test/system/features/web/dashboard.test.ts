/**
 * Tests the dashboard in Chromium, against a manager m1 and a worker w1 with a service `web`. `skein` starts the CLI, whose
 * `next()` reads a line of JSON, and `up` starts another peer. `markup` is HTML that must be shown as text, and `cleanups` collects
 * teardown steps. `problems` collects console errors and requests to other origins.
 */
import { join } from 'node:path'
import t from 'tap'
import { cleanups, dir, invite, manager, markup, skein, task, up, worker } from '../../../cluster/features/web/dashboard-site.js'
import { launchBrowser, noBrowser, openPage } from '../../../support/browser.js'

t.test('in a browser', { skip: noBrowser }, async (t) => {
  const command = skein('dashboard', '--connect', invite.manager)
  const browser = await launchBrowser()
  cleanups.push(() => browser.close())
  const { url } = await command.next()
  const { page, problems } = await openPage(browser, url)
  const panel = (name: string) => page.getByRole('region', { name })
  const press = (name: string) => page.getByRole('button', { name, exact: true }).press('Enter')

  // Opens an action's dialog, presses the key `typed`, and submits it. Returns the dialog's text.
  const confirm = async (button: string, typed = 'Tab'): Promise<string> => {
    await press(button)
    await page.locator('dialog [type=submit]:enabled').waitFor()
    const text = await page.getByRole('dialog').textContent()
    await page.keyboard.press(typed)
    await page.keyboard.press('Enter')
    await page.locator('dialog').waitFor({ state: 'detached' })
    return String(text)
  }
  const go = (address: string) => page.goto(`${url.split('#')[0]}#/${address}`)
  const scripts: string[] = []
  page.on('request', (request) => request.resourceType() === 'script' && scripts.push(new URL(request.url()).pathname))

  await t.test('a service has its own URL, and its labels and the logs of all replicas are shown as text', async (t) => {
    await page.getByText('Nothing is wrong.').waitFor()
    t.strictSame(scripts, [])
    await press('web')
    await page.reload()
    t.match(page.url(), /#\/services\/web$/)
    await page.getByText(`note=${markup}`).waitFor()
    for (const slot of [1, 2]) await page.getByRole('log').getByText(`hello from ${slot} ${markup}`).waitFor()
    t.equal(await page.locator('img').count(), 0)
  })

  await t.test('an operator scales, rolls back, restarts, promotes and drains by keyboard', async (t) => {
    await confirm('Scale web', '3')
    await page.getByText('3 / 3').waitFor()
    t.match(
      await panel('Recent events').locator('li', { hasText: 'Service web was scaled from 2 to 3' }).textContent(),
      /by operator/,
    )
    await manager.services.update('web', (spec) => ({ ...spec, task: { ...task, env: { A: 'hush' } } }))
    await panel('Versions').getByText('+ task.env.A').waitFor()
    t.match(await confirm('Roll back web to version 1'), '− task.env.A')
    t.notMatch(await page.content(), 'hush')
    t.equal((await manager.services.get('web')).spec.task.env, undefined)
    await confirm('Restart web')
    await panel('Recent events').getByText('web was restarted').waitFor()
    await manager.services.wait([await manager.services.get('web')])
    const update = { monitorMs: 50, canary: { promote: 'manual' } } as const
    await manager.services.update('web', (spec) => ({ ...spec, update, task: { ...task, env: { B: 'c' } } }))
    await confirm('Promote web')
    t.equal((await manager.services.get('web')).rollout?.canary?.state, 'promoted')
    await manager.services.wait([await manager.services.get('web')])
    await go('nodes/w1')
    t.match(await confirm('Drain w1'), /web: moves \d tasks? to m1/)
    t.equal((await manager.nodes.get('w1')).availability, 'drain')
  })

  await t.test('a scheduled job can be run now, and a stack can be rolled back from its page', async (t) => {
    const deploy = (word: string) => {
      const text = `services: { shell: { command: [sh, -c, 'echo ${word} refused >&2; seq 400; exec sleep 600'], deploy: { update_config: { monitor: 1ms } } } }`
      return manager.stacks.deploy({ name: 'blog', text })
    }
    await deploy('payment')
    await deploy('order')
    const mode = { job: {}, schedule: { cron: '0 3 29 2 *' } }
    await manager.services.create({ name: 'bill', mode, task: { command: ['true'] } })
    await go('services/bill')
    t.match(await confirm('Run now bill'), /runs now/)
    await panel('Runs').getByText('succeeded').waitFor()
    t.match(await panel('Versions').textContent(), /Current version/)
    t.notMatch(await panel('Versions').textContent(), /\d/, 'a run of a job is no new version')
    await go('stacks/blog')
    t.match(await confirm('Roll back blog to release 1'), 'blog_shell is updated')
    await panel('Releases').getByText('restores release 1').waitFor()
    await manager.services.wait([await manager.services.get('blog_shell')])
  })

  await t.test('the nodes search the logs; graphs and the terminal load only with their pages', async (t) => {
    await press('blog_shell')
    await page.getByLabel('Search the logs').fill('ORDER')
    await page.getByRole('log').getByText('order refused').waitFor()
    await page.getByLabel('Stream').selectOption('stdout')
    await page.getByRole('log').getByText('order refused').waitFor({ state: 'detached' })
    await go('nodes/m1')
    await page
      .getByRole('img', { name: /^Memory in the last hour/ })
      .locator('canvas')
      .waitFor()
    t.notOk(scripts.includes('/terminal.js'))
    await page.getByRole('link', { name: 'Terminal in blog_shell.1' }).press('Enter')
    await page.locator('.xterm-helper-textarea:focus').waitFor()
    await page.keyboard.type(`echo "$((6 * 7))${markup}"; exit 33`)
    for (const key of ['Backspace', 'Enter']) await page.keyboard.press(key)
    await page.getByText(`42${markup}`).waitFor()
    await page.getByText('exited with code 3.').waitFor()
    t.equal(await page.locator('img').count(), 0)
    await go('')
  })

  await t.test('a phone signs in with an access key, sees only its namespace, and is signed out by a revocation', async (t) => {
    await manager.namespaces.create({ name: 'shop', allow: ['all'] })
    const shop = manager.namespace('shop')
    await shop.services.create({ name: 'cart', task })
    const { key } = await shop.access.create({ name: 'ann', role: 'deployer' })
    const phone = await openPage(browser, `${manager.dashboard!.url}#/services/shop/cart`, {
      viewport: { width: 320, height: 640 },
    })
    await phone.page.getByLabel('Access key').fill(key)
    await phone.page.keyboard.press('Enter')
    await phone.page.getByRole('button', { name: 'Scale shop/cart' }).waitFor()
    for (const link of ['m1', 'skein']) {
      t.equal(await phone.page.evaluate('document.documentElement.scrollWidth'), 320)
      await phone.page.getByRole('link', { name: link, exact: true }).click()
    }
    t.strictSame(await phone.page.locator('.opener').allInnerTexts(), ['shop/cart'])
    t.equal(await phone.page.getByRole('button', { name: /Drain|Activate/ }).count(), 0)
    t.strictSame(phone.problems, [])
    await shop.access.revoke('ann')
    await phone.page.getByText('This session has ended.').waitFor()
    t.notMatch(await phone.page.textContent('body'), 'cart')
    await phone.page.close()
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

  await t.test('the page shows the death of the leader, its successor, and then the loss of the quorum', async (t) => {
    const first = await up('a', '--http', '127.0.0.1:0')
    t.equal((await fetch(`http://${first.http}/livez`)).status, 200)
    const managers = [first, ...(await Promise.all(['b', 'c'].map((name) => up(name, '--join', first.invite.manager))))]
    const { page } = await openPage(browser, (await skein('dashboard', '--dir', join(dir, 'a')).next()).url)
    await page.locator('#managers', { hasText: '3 / 3' }).waitFor()
    // Usually the manager that bootstrapped the cluster, which is the only one that the command was given.
    const name = await page.locator('#leader', { hasText: /^[abc]$/ }).textContent()
    const killedMs = performance.now()
    await managers.find((each) => each.name === name).end('SIGKILL')
    await page.locator('#leader', { hasNotText: String(name) }).waitFor()
    t.comment(`shown after ${Math.round(performance.now() - killedMs)} ms`)
    await page.locator('#leader', { hasText: /^[abc]$/ }).waitFor()
    await page.getByText(`Manager ${name} is`).first().waitFor()
    const second = managers.find((each) => each.name !== name)
    await second.end('SIGKILL')
    for (const dead of [name, second.name]) {
      await page
        .locator('.problems .bad', { hasText: new RegExp(`\\b${dead}\\b`) })
        .first()
        .waitFor()
    }
    // Without a quorum, the banner must not promise an election.
    await page.getByRole('alert').getByText('No leader. The page shows the last known state, in grey.').waitFor()
    await page.getByText('no quorum reachable').waitFor()
    await page.locator('header').getByText('out of date').waitFor()
    await page.getByRole('link', { name: 'Nodes', exact: true }).click()
    for (const dead of [name, second.name]) {
      // The class `old` marks a page whose data is stale, and `silent` an unresponsive node.
      await page.locator(`main.old .node.silent[aria-label=${dead}]`).waitFor()
    }
    t.equal(await page.getByText('★ leader').count(), 0)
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
    await page.locator('main .problem summary', { hasText: /^big/ }).press('Enter')
    await panel('Needs attention').getByRole('link', { name: 'Service big' }).press('Enter')
    await panel('Tasks').getByText('Show more (2990 left)').waitFor()
    t.match(await panel('Needs attention').textContent(), /gpu|constraint/)
    t.ok((await page.locator('*').count()) < 1_000)
  })

  await t.test('the page logged no error, made no cross-origin request, and shows when its server is gone', async (t) => {
    t.strictSame(problems, [])
    t.equal(await command.end('SIGINT'), 0)
    await page.getByRole('alert').getByText('server is not responding').waitFor()
    t.equal(await page.locator('main.old').count(), 1)
    t.ok(await page.getByRole('button', { name: 'Scale big' }).isDisabled())
  })
})
