/** The entry point of `npm run sim`, which runs the deterministic Raft simulator. */
import { runCli } from './cli.js'

process.exitCode = runCli(process.argv.slice(2), {
  print: (line) => process.stdout.write(`${line}\n`),
  complain: (line) => process.stderr.write(`${line}\n`),
})
