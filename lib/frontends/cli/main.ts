#!/usr/bin/env node
import { runCli } from './run.js'
import { exitWith, systemCliDeps } from './system.js'

// Most commands have ended by then. The import fails if an upgrade has just replaced the files.
setTimeout(
  () =>
    import('./heap-growth.js').then(
      ({ watchCollections }) => watchCollections(),
      () => undefined,
    ),
  1_000,
).unref()
await exitWith(await runCli(process.argv.slice(2), systemCliDeps()))
