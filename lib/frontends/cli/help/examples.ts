/** The examples in each command's help. A test parses every line, and fails if a command has no example. */
import type { Command } from 'commander'

/** The most examples that one command shows. A command with subcommands shows the first of theirs. */
const displayedMax = 3

const examples = `
skein access create ci --role deployer --namespace shop --expires 90d
skein access ls
skein access revoke ci
skein audit --since 24h
skein backup cluster.backup
skein backup --to s3://backups/shop
skein backups schedule s3://backups/shop --cron '0 3 * * *'
skein backups ls s3://backups/shop
skein backups verify s3://backups/shop
skein backups files s3://backups/shop shop_uploads
skein backups get s3://backups/shop shop_uploads invoices/42.pdf
skein backups resume
skein backups unschedule
skein backups pin BACKUP_NAME
skein backups unpin BACKUP_NAME
skein ca show
skein ca rotate
skein cache show
skein cache resize 256M
skein certificate ls
skein certificate renew shop.example.com
skein completion bash > ~/.local/share/bash-completion/completions/skein
skein completion fish > ~/.config/fish/completions/skein.fish
skein compose up -d
skein compose pull
skein compose down
skein compose up -d --no-deps --build web
skein compose build --pull web
skein compose rm --stop --force web
skein compose ps --all
skein compose kill -s HUP web
skein compose top web
skein compose port web 80
skein compose images
skein compose stats --no-stream
skein compose ls
skein compose version
skein compose config
skein compose stop web
skein compose start
skein compose restart web
skein compose run --rm web node migrate.js
skein compose exec -T db psql -U postgres
skein compose cp db:/var/backups ./backups
skein compose logs --follow --tail 20 web
skein config create nginx-1 nginx.conf
skein config ls
skein config inspect nginx-1
skein config rm nginx-1
skein context add production --ssh admin@h1
skein context use production
skein context ls
skein context rm production
skein dashboard --read-only
skein demo
skein deploy
skein deploy shop --compose-file compose.yaml --prune
skein docker-socket ./docker.sock
skein doctor h2
skein doctor --report skein-report.json
skein down --dir .skein
skein duty ls
skein duty runs report
skein duty run report
skein duty release exporter
skein events --since 1h --follow
skein fence --dir /var/lib/skein
skein image push shop:1.2
skein image ls
skein image rm shop:1.2
skein invite worker
skein job ls
skein job run report
skein job runs report
skein job suspend report
skein job resume report
skein kv put flags/checkout on
skein kv get flags/checkout
skein kv ls flags/
skein kv watch flags/
skein kv incr visits --by 2
skein kv rm flags/checkout
skein lab
skein lab new my-raft.mjs
skein lab check my-raft.mjs
skein level show
skein level hold
skein level release
skein lock --dir .skein < passphrase.txt
skein namespace create shop --host shop.example.com --cpus 4
skein namespace ls
skein namespace inspect shop
skein namespace update shop --host-add www.example.com
skein namespace rm shop --purge --plan
skein network create back --internal
skein network create members --routed
skein network ls
skein network inspect back
skein network rm back
skein network set-mtu back 1380
skein network set-pool 172.24.0.0/14
skein node ls
skein node drain h2
skein node activate h2
skein node ps h2
skein node inspect h2
skein node pause h2
skein node promote h4
skein node demote h2
skein node label h2 disk=ssd
skein node rm h4
skein queue ls
skein queue jobs mail --state dead
skein queue retry mail order-7
skein queue inspect mail order-7
skein queue promote mail order-7
skein queue cancel mail order-7
skein queue purge mail --state completed
skein queue schedules mail
skein queue unschedule mail digest-7
skein queue pause mail
skein queue resume mail
skein raft verify .skein
skein raft dump .skein --from 100 --to 120
skein raft recover .skein
skein registry login registry.example.com --username ci --password-stdin
skein registry ls
skein registry logout registry.example.com
skein rehearsal start shop_db
skein rehearsal end
skein restore cluster.backup --dir restored
skein rollout status web --wait
skein rollout promote web
skein rollout abort web
skein rollout history web
skein rollout pause web
skein rollout resume web
skein run nginx --name web --publish 8080:80
skein secret create db-password-1 password.txt
skein secret ls
skein secret inspect db-password-1
skein secret rm db-password-1
skein server add admin@h1 admin@h2 admin@h3
skein server ls
skein server upgrade --plan
skein server rm h3
skein server install --found
skein service ls
skein service logs web --follow
skein service scale web=5
skein service create --name web --replicas 3 -- node server.js
skein service update web --env-add LOG=debug
skein service run web -- node migrate.js
skein service hold web --for 10s
skein service release web
skein service ps web
skein service inspect web
skein service endpoints web
skein service autoscale web --min 1 --max 10 --rps 50
skein service stop web
skein service start web
skein service restart web
skein service rebalance web --plan
skein service rollback web
skein service rm web
skein stack deploy --compose-file compose.yaml shop
skein stack history shop
skein stack follow shop --release 12
skein stack rollback shop --to 3
skein stack move shop --to h2
skein stack config --compose-file compose.yaml
skein stack plan shop --exit-code
skein stack export shop --kubernetes > shop.yaml
skein stack stop shop web
skein stack start shop
skein stack restart shop
skein stack logs --follow shop web
skein stack ls
skein stack ps shop
skein stack services shop
skein stack rm shop
skein status
skein task ls --service web
skein task why web.1
skein task cp web.1:/etc/nginx ./nginx
skein task exec --interactive --tty web.1 -- sh
skein task inspect web.1
skein task logs web.1 --tail 50
skein task stats web.1
skein token new
skein token new --no-expiry
skein token rotate worker
skein top services
skein unlock --dir .skein < passphrase.txt
skein up
skein up --listen 0.0.0.0:7470 --join skein://TOKEN@10.0.0.1:7470
skein volume ls
skein volume snapshot create shop_db --to h2
skein volume move shop_db --to h3
skein volume inspect shop_db
skein volume bind shop_db h1
skein volume transfers
skein volume snapshot ls shop_db
skein volume snapshot rm SNAPSHOT_ID
skein volume snapshot pin SNAPSHOT_ID
skein volume snapshot unpin SNAPSHOT_ID
skein volume restore shop_db --from s3://backups/shop
skein volume restore shop_db --from s3://backups/shop --as old_db
skein volume export shop_db db.tar
skein volume import shop_db db.tar
skein volume rm shop_db
skein webhook set https://alerts.example.com/skein
skein webhook test
skein webhook show
skein webhook rm
skein why https://shop.example.com/cart`

export function examplesOf(command: Command): readonly string[] {
  if (command.parent === null) return []
  const start = `${pathOf(command)} `
  return examples
    .split('\n')
    .filter((line) => `${line} `.startsWith(start))
    .slice(0, displayedMax)
}

export function exampleHelp(command: Command): string {
  const lines = examplesOf(command).map((line) => `\n  ${line}`)
  return lines.length === 0 ? '' : `\n${lines.length === 1 ? 'Example' : 'Examples'}:${lines.join('')}`
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`
}
