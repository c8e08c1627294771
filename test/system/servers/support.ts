import type { Test } from 'tap'
import { bootServers, type Servers } from '../../support/servers.js'

/** Servers that end with the test. `server` runs `skein server` on the laptop. */
export async function open(t: Test, count: number, mode?: 'qemu') {
  const servers = await bootServers(count, mode)
  t.teardown(servers.stop)
  const server = (commandLine: string) => servers.skein(['server', ...commandLine.split(' '), '--ssh-config', servers.sshConfig])
  return { ...servers, server }
}

export async function roles({ skein }: Servers): Promise<string> {
  const { items } = JSON.parse((await skein(['node', 'ls', '--format', 'json'])).stdout) as { items: Record<string, string>[] }
  return items.map(({ name, role, state }) => `${name} ${role} ${state}`).join(', ')
}
