#!/usr/bin/env node
import { runCli } from './run.js'
import { exitWith, systemCliDeps } from './system.js'

// Tune garbage collection only after a second, by which time most commands have exited. The import fails if an upgrade has just
// replaced the files, which is ignored.
setTimeout(
  () =>
    import('./heap-growth.js').then(
      ({ watchCollections }) => watchCollections(),
      () => undefined,
    ),
  1_000,
).unref()
// The entry point of the `skein` executable.
await exitWith(await runCli(process.argv.slice(2), systemCliDeps()))
