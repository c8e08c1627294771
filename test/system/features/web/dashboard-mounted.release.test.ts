/** Tests the dashboard in Chromium, mounted in an Express app that has a login page and keeps a token of its own in web storage. */
import express from 'express'
import t from 'tap'
import { dashboardHandler } from '../../../../lib/index.js'
import { cleanups, manager } from '../../../cluster/features/web/dashboard-site.js'
import { serve } from '../../../cluster/frontends/adapters/support.js'
import { launchBrowser, noBrowser, openPage } from '../../../support/browser.js'

t.setTimeout(120_000)
t.test('a mounted dashboard follows the app’s login', { skip: noBrowser, timeout: 120_000 }, async (t) => {
  const seen = new Set<unknown>()
  const app = express()
    .get(
      '/login',
      (_request, response) => void response.cookie('user', 'ada').send('<script>localStorage.token = "own"</script>'),
    )
    .get('/favicon.ico', (_request, response) => void response.end())
    .use((request, response, next) => {
      seen.add(request.headers.authorization)
      return request.headers.cookie === 'user=ada' ? next() : response.redirect('/login')
    })
    .use('/admin/cluster', dashboardHandler(manager, { authorize: () => 'operate' }))
  const { url } = await serve(t, app)
  const browser = await launchBrowser()
  cleanups.push(() => browser.close())
  const { page, problems } = await openPage(browser, `${url}/login`)
  const button = (name: string) => page.getByRole('button', { name, exact: true })
  const confirm = async (name: string) => {
    await button(name).click()
    await page.locator('dialog [type=submit]').click()
  }

  await page.goto(`${url}/admin/cluster`)
  await button('web').click()
  await confirm('Stop web')
  await button('Start web').waitFor()
  t.strictSame([await button('Sign out').count(), [...seen], problems], [0, [undefined], []])

  await page.context().clearCookies()
  await confirm('Start web')
  await page.locator('dialog').getByText('Your login has ended.').waitFor()
  t.ok((await manager.services.get('web')).stopped, 'a redirect to the login page is no success')
})
