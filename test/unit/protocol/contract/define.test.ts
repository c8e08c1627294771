/**
 * Tests the declarations of the control API's methods. `defineMethod` must refuse an incomplete declaration at compile time, and
 * errors must not reveal secret parameters.
 *
 * `access` says which peers and clients may call a method, and `keyRole` is the least role that an access key needs.
 * A write's `target` lists the parameters that name what it acts on. A
 * read's `stale` says whether a manager without a quorum refuses it, or responds and marks the result as stale.
 */
import t from 'tap'
import * as v from 'valibot'
import { releaseLevel, releaseVersion } from '../../../../lib/base/version.js'
import { errorFromWire } from '../../../../lib/overlay/transport/remote-errors.js'
import { linkMethods } from '../../../../lib/protocol/contract/authorize.js'
import { methodNames, traitsOf } from '../../../../lib/protocol/contract/control.js'
import { defineMethod, returns } from '../../../../lib/protocol/contract/define.js'
import { readParams } from '../../../../lib/protocol/contract/read-params.js'
import { nothing } from '../../../../lib/protocol/contract/schemas.js'

/** A compile-time test. The first declaration is complete, and the build fails if any of the others type-checks. */
export function incompleteDeclarations(): unknown[] {
  const [params, result] = [v.strictObject({ name: v.string() }), returns<boolean>()]
  return [
    defineMethod({ params, result, effect: 'read', stale: 'refused', access: 'operators', keyRole: 'admin' }),
    // @ts-expect-error a write must name its target
    defineMethod({ params, result, access: 'operators', keyRole: 'admin' }),
    // @ts-expect-error no access
    defineMethod({ params, result, target: [], keyRole: 'admin' }),
    // @ts-expect-error no role for access keys
    defineMethod({ params, result, target: [], access: 'operators' }),
    // @ts-expect-error a boolean cannot carry the mark `stale`
    defineMethod({ params, result, effect: 'read', stale: 'marked', access: 'operators', keyRole: 'admin' }),
    // @ts-expect-error a write is never stale
    defineMethod({ params, result, target: [], stale: 'refused', access: 'operators', keyRole: 'admin' }),
    // @ts-expect-error a stream must say who serves it
    defineMethod({ params, result, effect: 'stream', access: 'operators', keyRole: 'admin' }),
    // @ts-expect-error no parameter names the node
    defineMethod({ params, result, target: [], access: 'ownNode', keyRole: 'admin' }),
    // @ts-expect-error no parameter carries the restriction
    defineMethod({ params, result, target: [], access: 'restricted', keyRole: 'admin' }),
  ]
}

t.test('the defaults are the strictest choices', async (t) => {
  const required = { access: 'operators', keyRole: 'admin' } as const
  const common = { ...required, params: nothing, result: {} }
  t.strictSame(defineMethod({ ...required, target: [] }), { ...common, effect: 'write', target: [] })
  t.strictSame(defineMethod({ ...required, effect: 'read' }), { ...common, effect: 'read', stale: 'refused' })
})

t.test('a method that only lists or gets is a read, so it is linearizable', async (t) => {
  const reads = methodNames.filter((name) => /\.(list|get|show|why|read|versions)$/.test(name))
  t.ok(reads.length > 20)
  for (const name of reads) t.equal(traitsOf(name).effect, 'read', name)
})

t.test('an unknown-method error from an older peer names the skein version that the method needs', async (t) => {
  // No method is newer than the last release so far.
  const methods = linkMethods as Map<string, object>
  methods.set('control.later', { level: releaseLevel })
  t.teardown(() => methods.delete('control.later'))
  const rejection = errorFromWire('ERR_SKEIN_UNKNOWN_METHOD', 'no method control.later', {}, 'control.later')
  t.match(rejection.message, `no method control.later, which needs ${releaseVersion}; that peer runs an older release`)
  const passedOn = errorFromWire(rejection.code, rejection.message, {}, 'control.later')
  t.equal(passedOn.message, rejection.message)
})

t.test('no error repeats a hidden parameter', async (t) => {
  const attempts = [
    () => readParams('secrets.create', { name: 'a', labels: {}, data: 'hunter2' }),
    () => readParams('secrets.matches', { ref: 'a', data: 'hunter2' }),
    () => readParams('registries.login', { registry: 'a', username: 'b', password: 'hunter2'.repeat(3_000) }),
    () => readParams('backup', { salt: new Uint8Array(16), key: 'hunter2' }),
  ]
  for (const attempt of attempts) {
    const error = t.throws(attempt, { code: 'ERR_SKEIN_INVALID_OPTION' }) as Error
    t.notMatch(error.message + JSON.stringify(error), /hunter2/)
  }
})
