/**
 * Tests `skein level`. The feature level is the set of features that all managers support, and a "hold" is a label on the
 * managers that stops it from rising. `run` executes the CLI against the fake cluster in `deps.state`, and returns the exit code.
 */
import t from 'tap'
import { holdLabel } from '../../../../lib/model/level.js'
import { fakeNode } from '../../../support/cli/fake-cluster.js'
import { fakeDeps, run } from '../../../support/cli/fake-deps.js'

t.test('level hold and release label only the managers that need it, and then show the level', async (t) => {
  // Each row has the subcommand, and the expected label changes by node, where null removes the label. Only m2 has a hold at
  // first.
  for (const [subcommand, labelled] of [
    ['show', []],
    ['hold', [['id-m1', { [holdLabel]: '10' }]]],
    ['release', [['id-m2', { [holdLabel]: null }]]],
  ] as const) {
    const deps = fakeDeps()
    deps.state.status = { ...deps.state.status, level: 10 }
    deps.state.nodes = [fakeNode('m1'), fakeNode('m2', { labels: { [holdLabel]: '10' } }), fakeNode('w1', { role: 'worker' })]
    t.equal(await run(deps, `level ${subcommand} --format json`), 0, deps.err())
    t.strictSame(
      deps.state.calls.filter((call) => call.method === 'nodes.label').map(({ args }) => args),
      labelled,
    )
    // `waitsFor` lists the managers that keep the level from rising.
    t.match(JSON.parse(deps.out()), { level: 10, waitsFor: [{ name: 'm1' }, { name: 'm2' }] })
  }
})
