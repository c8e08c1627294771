/** The text of `skein --help`. It names every command, and leaves their descriptions to their own help. */
import type { Command } from 'commander'

const commonCommands = {
  up: 'start a peer on this machine; the first one bootstraps a cluster',
  server: 'install and upgrade skein on servers over SSH',
  deploy: 'deploy the compose.yaml in the current directory',
  compose: "run Docker Compose's commands: up, down, pull, logs and more",
  run: 'run an image as a service',
  service: 'list, scale and update services, and read their logs',
  status: 'show cluster status and open problems',
  dashboard: 'serve the web dashboard',
}

const commandsByTopic = {
  Deploy: 'stack rollout job task secret config image registry',
  Networking: 'network certificate docker-socket',
  Diagnose: 'why top events doctor webhook',
  Storage: 'volume backup backups restore rehearsal',
  Apps: 'kv cache queue duty',
  Cluster: 'node invite level down fence raft',
  Security: 'namespace access context audit token ca lock unlock',
  Learn: 'demo lab completion help',
}

export function overviewOf(program: Command): string {
  return `Usage: skein [--version] [options] <command>

Common commands:
${rowsOf(commonCommands)}

Other commands:
${rowsOf(commandsByTopic)}

Run skein <command> --help for examples and options, including the global ones:
  ${program.options.flatMap(({ long }) => (long === '--version' ? [] : long)).join(' ')}
`
}

function rowsOf(table: Readonly<Record<string, string>>): string {
  return Object.entries(table)
    .map(([name, text]) => `  ${name.padEnd(12)}${text}`)
    .join('\n')
}
