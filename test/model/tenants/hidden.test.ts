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
