/** The text of `skein --help`. It names every command, and leaves their descriptions to their own help. */
import type { Command } from 'commander'

const everyday = {
  up: 'run a peer here; the first one founds a cluster',
  server: 'install and upgrade skein on servers, through ssh',
  deploy: 'deploy the compose.yaml of this directory',
  run: 'run an image as a service',
  service: 'list, scale and update services, and read their logs',
  status: 'show the cluster, and what is wrong',
  dashboard: 'open the cluster in a browser',
}

const byJob = {
  Deploy: 'stack rollout job task secret config image registry',
  Reach: 'network certificate docker-socket',
  Diagnose: 'why top events doctor webhook',
  'Keep data': 'volume backup backups restore rehearsal',
  'Serve apps': 'kv queue duty',
  'Run nodes': 'node invite level down fence raft',
  Secure: 'namespace access context audit token ca lock unlock',
  Learn: 'demo lab completion help',
}

export function overviewOf(program: Command): string {
  return `Usage: skein [--version] [options] <command>

Everyday commands:
${rowsOf(everyday)}

More commands, by job:
${rowsOf(byJob)}

skein <command> --help gives an example, and explains its options and these:
  ${program.options.flatMap(({ long }) => (long === '--version' ? [] : long)).join(' ')}
`
}

function rowsOf(table: Readonly<Record<string, string>>): string {
  return Object.entries(table)
    .map(([name, text]) => `  ${name.padEnd(12)}${text}`)
    .join('\n')
}
