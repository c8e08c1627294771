import { writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { testDriver } from 'skein/testing'
import { logBytesMax, threadDriver } from './thread-driver.mjs'

writeFileSync(
  'run.cjs',
  `const fs = require('node:fs')
  const { parentPort, workerData } = require('node:worker_threads')
  const real = (path) => path.replace('/data', workerData.mounts['/data'])
  eval(process.argv[2])`,
)
const run = (code) => ['run.cjs', code]

await testDriver(
  { test },
  {
    name: 'thread',
    make: () => threadDriver('volumes'),
    logBytesMax,
    mount: { type: 'volume', source: 'data', target: '/data' },
    commands: {
      sleep: run(`parentPort.once('message', () => {}); console.log('ready')`),
      ignoreStop: run(`setInterval(() => {}, 1000); console.log('ready')`),
      exit: (code) => run(`process.exitCode = ${code}`),
      print: (lines) => run(`for (const { stream, text } of ${JSON.stringify(lines)}) process[stream].write(text + '\\n')`),
      flood: (lines, bytes) => run(`console.log('ready'); for (let n = 0; n < ${lines}; n++) console.log('x'.repeat(${bytes}))`),
      printEnv: (name) => run(`console.log(process.env.${name})`),
      writeFile: (path, text) => run(`fs.writeFileSync(real('${path}'), '${text}')`),
      printFile: (path) => run(`console.log(fs.readFileSync(real('${path}'), 'utf8'))`),
      missing: ['no-such-file.mjs'],
    },
  },
)
