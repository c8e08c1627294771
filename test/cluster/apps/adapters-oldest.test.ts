// The tests of the adapters again, with the oldest versions of their packages.
import { register } from 'node:module'
// Loaded first, because each module costs more through a hook.
import 'tap'
import '../support.js'

register('./adapters/oldest.js', import.meta.url)
await import('./adapters.test.js')
