/** The Docker API's `/_ping` and `/version` routes, which respond without contacting the cluster. */
import { releaseVersion } from '../../base/version.js'
import { apiMinor, serverVersion } from './meta.js'
import { type ApiResponse, type ApiRoute, route } from './route.js'

const pong: ApiResponse = {
  type: 'whole',
  status: 200,
  text: 'OK',
  headers: { Swarm: 'active/manager', 'Cache-Control': 'no-cache, no-store, must-revalidate', Pragma: 'no-cache' },
}

const details = {
  ApiVersion: `1.${apiMinor}`,
  MinAPIVersion: '1.12',
  Os: 'linux',
  Arch: process.arch === 'x64' ? 'amd64' : process.arch,
  GitCommit: '',
  GoVersion: '',
  KernelVersion: '',
  BuildTime: '',
}

const version = {
  Platform: { Name: 'skein' },
  Components: [
    { Name: 'Engine', Version: serverVersion, Details: { ...details, Experimental: 'false' } },
    { Name: 'skein', Version: releaseVersion },
  ],
  Version: serverVersion,
  ...details,
}

export function systemRoutes(): readonly ApiRoute[] {
  return [
    route('GET /_ping', async () => pong),
    route('HEAD /_ping', async () => pong),
    route('GET /version', async () => ({
      type: 'whole',
      status: 200,
      text: `${JSON.stringify(version)}\n`,
      headers: { 'Content-Type': 'application/json' },
    })),
  ]
}
