// Runs the test files of SKEIN_TEST_FILES in one process. Loading tap costs half a second, more than most pure test files take.
import { once } from 'node:events'
import { delimiter } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'

// A file's teardowns run when its own tests are done. Tap would keep them to the end, and end as soon as it is idle.
const teardowns = []
t.teardown = (act) => void teardowns.push(act)

for (const path of process.env.SKEIN_TEST_FILES.split(delimiter)) {
  await import(pathToFileURL(path).href)
  if (!t.idle) await once(t, 'idle')
  while (teardowns.length > 0) await teardowns.pop()()
}
