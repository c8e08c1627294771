// Runs the test files of SKEIN_TEST_FILES in one process. Loading tap costs half a second, more than most pure test files take.
import { once } from 'node:events'
import { delimiter } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'

for (const path of process.env.SKEIN_TEST_FILES.split(delimiter)) {
  await import(pathToFileURL(path).href)
  if (!t.idle) await once(t, 'idle')
}
