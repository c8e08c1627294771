/**
 * Tests `redactValues`, which redacts a spec for the viewer role. A spec's `note` holds, as JSON, what a Docker client sent for
 * it.
 */
import t from 'tap'
import { hiddenValue, redactValues } from '../../../../lib/model/tenants/hidden.js'

t.test('a viewer sees driver options without their credentials', async (t) => {
  const taskWith = (o: string, token: string, url: string) => ({
    mounts: [{ driverOptions: { type: 'cifs', o } }, { driverOptions: { o: 'addr=10.0.0.1,rw' } }],
    secrets: [{ secret: 'token' }],
    container: { logging: { options: { 'max-size': '1m', 'splunk-token': token, 'loki-url': url } } },
  })
  t.strictSame(
    redactValues(taskWith('username=a,password=b', 'c', 'https://d:e@logs.example/push')),
    taskWith(hiddenValue, hiddenValue, hiddenValue),
  )
})

t.test('a viewer sees no credentials in a note written by release 0.5.0', async (t) => {
  const specWith = (token: string) => ({ note: JSON.stringify({ docker: [{ Options: { token } }, { DriverOpts: { token } }] }) })
  t.strictSame(redactValues(specWith('a')), specWith(hiddenValue))
})
