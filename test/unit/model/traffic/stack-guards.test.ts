import t from 'tap'
import type { ServiceSpec } from '../../../../lib/model/spec/service.js'
import type { Route } from '../../../../lib/model/traffic/http-route.js'
import { keepingStackGuards, rejectLostGuards } from '../../../../lib/model/traffic/stack-guards.js'

const spec = (name: string, ...routes: Route[]): ServiceSpec => ({ name, task: { command: [name] }, routes })
const [root, admin] = [{ host: 'a.test' }, { host: 'a.test', path: '/admin' }]
const [office, vpn] = [{ allow: ['10.0.0.0/8'] }, { allow: ['10.8.0.0/16'] }]

t.test('a rollback keeps the rule of a path in the service that then serves it', async (t) => {
  const present = [spec('web', root), spec('panel', { ...admin, ...office })]
  t.strictSame(keepingStackGuards(present, [spec('web', root)]), [spec('web', root, { ...admin, ...office })])
  t.strictSame(keepingStackGuards(present, [spec('web', root), spec('old', admin)]), [
    spec('web', root),
    spec('old', { ...admin, ...office }),
  ])
})

t.test('a deploy is refused only if it undoes a rule that its files have not touched', async (t) => {
  const rows: readonly [title: string, declared: object, present: object, written: object, isRefused: boolean][] = [
    ['added by hand', {}, office, {}, true],
    ['narrowed by hand', office, vpn, office, true],
    ['added by hand, and to the files', {}, office, office, false],
    ['added by hand, and another in the files', {}, office, vpn, false],
    ['deleted from the files', office, office, {}, false],
    ['removed by hand', office, {}, office, false],
  ]
  for (const [title, declared, present, written, isRefused] of rows) {
    const check = () =>
      rejectLostGuards(
        [spec('web', { ...root, ...present })],
        [],
        [[{ ...root, ...declared }]],
        [spec('web', { ...root, ...written })],
        [],
      )
    if (isRefused) t.throws(check, { code: 'ERR_SKEIN_PRECONDITION' }, title)
    else t.doesNotThrow(check, title)
  }
  const present = [spec('web', root), spec('panel', { ...admin, ...office })]
  t.throws(
    () => rejectLostGuards(present, [], [[root, admin]], [], ['panel']),
    { message: /allow of route a\.test\/admin/ },
    'pruned',
  )
})

t.test("a removed service's rule counts if the deploy creates the service again", async (t) => {
  const [removed, written] = [[spec('web', { ...root, ...office })], [spec('web', root)]]
  t.throws(() => rejectLostGuards([], removed, [[root]], written, []), { message: /allow of route a\.test/ })
  t.doesNotThrow(() => rejectLostGuards([], removed, [[{ ...root, ...office }]], written, []), 'deleted from the files')
  t.doesNotThrow(() => rejectLostGuards([], removed, [], written, []), 'without a history')
  t.doesNotThrow(() => rejectLostGuards([], removed, [[root]], [spec('site', root)], []), 'another service')
})
