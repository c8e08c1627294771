// Runs the test files of SKEIN_TEST_FILES in one process. Loading tap costs half a second, more than most pure test files take.
import { delimiter } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'

// Tap runs tests in order, so this one holds back the others until every file has declared its tests.
t.test('the files of the batch load', async (t) => {
  for (const path of process.env.SKEIN_TEST_FILES.split(delimiter)) await t.resolves(import(pathToFileURL(path).href), path)
})
