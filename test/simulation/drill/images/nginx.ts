/** A stand-in for Docker Hub's `nginx` image, which the drill (the fault-injection test) builds from this machine's nginx. */
import { type StandIn, searchPath } from './base.js'
import { copies, script } from './layer.js'

const programs = ['/usr/sbin/nginx']

const configuration = `user nginx;
worker_processes auto;
error_log /var/log/nginx/error.log notice;
pid /run/nginx.pid;
events { worker_connections 1024; }
http {
  types { text/html html; }
  access_log /var/log/nginx/access.log;
  keepalive_timeout 65;
  include /etc/nginx/conf.d/*.conf;
}
`

export const nginx: StandIn = {
  programs,
  files: {
    ...copies(programs),
    '/docker-entrypoint.sh': script('exec "$@"\n'),
    '/etc/nginx/nginx.conf': { text: configuration },
    '/etc/nginx/conf.d/default.conf': { text: 'server { listen 80; root /usr/share/nginx/html; }\n' },
    '/usr/share/nginx/html/index.html': { text: '<h1>nginx</h1>\n' },
    '/var/log/nginx/access.log': { link: '/dev/stdout' },
    '/var/log/nginx/error.log': { link: '/dev/stderr' },
    '/var/lib/nginx': { directoryMode: 0o755 },
  },
  settings: {
    Env: [`PATH=${searchPath}`],
    Entrypoint: ['/docker-entrypoint.sh'],
    Cmd: ['nginx', '-g', 'daemon off;'],
    StopSignal: 'SIGQUIT',
    ExposedPorts: { '80/tcp': {} },
  },
}
