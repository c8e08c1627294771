import t from 'tap'
import { hiddenValue, withoutValues } from '../../../lib/model/tenants/hidden.js'

t.test('a viewer sees the options of drivers without their logins', async (t) => {
  const taskWith = (o: string, token: string, url: string) => ({
    mounts: [{ driverOptions: { type: 'cifs', o } }, { driverOptions: { o: 'addr=10.0.0.1,rw' } }],
    secrets: [{ secret: 'token' }],
    container: { logging: { options: { 'max-size': '1m', 'splunk-token': token, 'loki-url': url } } },
  })
  t.strictSame(
    withoutValues(taskWith('username=a,password=b', 'c', 'https://d:e@logs.example/push')),
    taskWith(hiddenValue, hiddenValue, hiddenValue),
  )
})

t.test('a viewer sees no login in a note of release 0.5.0', async (t) => {
  const specWith = (token: string) => ({ note: JSON.stringify({ docker: [{ Options: { token } }, { DriverOpts: { token } }] }) })
  t.strictSame(withoutValues(specWith('a')), specWith(hiddenValue))
})
