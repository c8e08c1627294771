/**
 * Tests `repeatedSecrets`, which finds the value of a stored secret repeated in plain text in a stack's environment variables or
 * configs. It asks the cluster whether each candidate substring matches.
 */
import t from 'tap'
import { repeatedSecrets } from '../../../../lib/frontends/cli/repeated-secrets.js'
import type { Cluster } from '../../../../lib/protocol/contract/cluster.js'

/** Maps each secret to texts that contain it at `%`. */
const cases = {
  'hush-hush-hush': ['a = 1\npassword = %\n', 'https://a.test/%/b', 'a?key=%&b=1', 'login(%)'],
  'hu/sh+hush+hush==': ['KEY=%', '{"key":"%"}', '<key>%</key>', 'db://u:%@db/a'],
  'hu@sh:hush;hush': ['key: %\r\n', 'db://u:%@db/a'],
  'hush hush hush': ['key = "%"'],
}

t.test('a secret is found inside a variable or a config, whichever separators it holds', async (t) => {
  for (const [secret, forms] of Object.entries(cases))
    for (const text of forms.map((form) => form.replace('%', secret))) {
      const matches = async (_id: string, data: unknown) => String(data) === `${secret}\n`
      const cluster = { secrets: { matches } } as unknown as Cluster
      for (const stack of [
        { services: [], configs: new Map([['a', Buffer.from(text)]]) },
        { services: [{ name: 'a', task: { env: { A: text } } }], configs: new Map() },
      ])
        t.equal(String(await repeatedSecrets(cluster, [{ id: 'key' }], stack, {})), `${secret}\n`, text)
    }
})
