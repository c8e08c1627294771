/**
 * Scripts for the server upgrade tests. `deploy` starts a website with three replicas and a process service, and `visitor` sends
 * HTTP traffic to the three servers.
 */

export const deployShop = 'SKEIN_DIR=/var/lib/skein skein stack deploy -c compose.yaml shop'

export const deploy = `set -e; mkdir shop; cd shop; cp /bin/busybox .; echo hello >index.html
  printf 'FROM scratch\\nCOPY busybox index.html /\\n' >Dockerfile
  echo 'services: { web: { build: ., x-skein-driver: docker, command: /busybox httpd -f -p 8080, init: true, deploy: { replicas: 3 }, x-skein-routes: [{ host: shop.test, port: 8080 }] } }' >compose.yaml
  ${deployShop}; SKEIN_DIR=/var/lib/skein skein service create --name clock -- sleep 9999`

/**
 * A Node program that keeps requesting the site from every server, each time on a new connection. When stdin closes, it prints
 * the number of successes and the failures as JSON.
 */
export const visitor = `const counts = { served: 0, failed: [] }; let isOver = false; process.stdin.on('end', () => (isOver = true)).resume()
  const get = (host) => new Promise((resolve) => require('node:http')
    .get({ host, headers: { host: 'shop.test' }, agent: false, signal: AbortSignal.timeout(20000) }, (answer) => resolve(answer.resume().statusCode))
    .on('error', (error) => resolve(error.message)))
  Promise.all([1, 2, 3].map(async (n) => { while (!isOver) {
    const outcome = await get('10.77.0.' + n); outcome === 200 ? counts.served++ : counts.failed.push(new Date().toISOString() + ' h' + n + ' ' + outcome)
    await new Promise((resolve) => setTimeout(resolve, 100)) } })).then(() => console.log(JSON.stringify(counts)))`
