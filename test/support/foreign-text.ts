/**
 * An allowlist for the rule that code outside `model/legacy-text` must not match on the text of messages. It gives the number of
 * allowed matches for each file of lib/, grouped by where the text comes from.
 */
export const foreignText = {
  // Our own text is only shortened or decorated for display. No decision depends on it.
  display: {
    'base/async/handler-group.ts': 1,
    'control/client/connection/call-managers.ts': 1,
    'control/manager/api/audit.ts': 1,
    'features/backup/leader/schedule-controller.ts': 1,
    'features/problems/list.ts': 1,
    'features/problems/report/recent-log.ts': 1,
    'features/stacks/run/open-release.ts': 1,
    'features/volumes/transfers/data-hints.ts': 1,
    'features/web/dashboard/event-groups.ts': 2,
    'features/web/dashboard/event-text.ts': 2, // one is a task's stack trace
    'frontends/cli/commands/stacks/stack-history.ts': 1,
    'frontends/cli/demo/screen.ts': 1,
    'frontends/cli/print/grade-text.ts': 1,
    'frontends/servers/remove-plan.ts': 1,
    'model/option-warnings.ts': 1, // logs each warning once
    'model/tenants/namespace-flag.ts': 1,
    'peer/host/describe-node.ts': 1,
  },
  // File signatures, and values that only look like messages.
  formats: {
    'control/client/waiting/goals.ts': 1,
    'features/backup/header.ts': 2,
    'features/backup/off-site/manifest.ts': 2,
    'features/stacks/storage-warnings.ts': 1,
    'frontends/servers/unit.ts': 1,
    'lab/grader/director.ts': 1,
    'model/spec/spec-promises.ts': 1, // trims a path's trailing slashes
    'protocol/store/resources/namespace/ops.ts': 1,
    'protocol/store/snapshot.ts': 1,
    'runtime/files/tar-checksum.ts': 1,
  },
  // The output of tasks, jobs and users' drivers.
  programs: {
    'features/queues/error-text.ts': 1,
    'frontends/cli/demo/observe.ts': 1,
    'frontends/cli/demo/rollouts.ts': 1,
    'model/tasks/log-text.ts': 4,
  },
  // Docker, Kubernetes, registries and S3 servers.
  engines: {
    'features/backup/leader/stored-target.ts': 1,
    'features/backup/off-site/s3-responses.ts': 2,
    'model/data/image.ts': 1,
    'runtime/drivers/docker/build/choose-builder.ts': 2,
    'runtime/drivers/docker/container-unit.ts': 1,
    'runtime/drivers/docker/data/incoming.ts': 1,
    'runtime/drivers/docker/data/mover.ts': 2,
    'runtime/drivers/docker/disk/sizes.ts': 1,
    'runtime/drivers/docker/exec.ts': 1,
    'runtime/drivers/docker/host/lost-rules.ts': 1,
    'runtime/drivers/docker/host/nftables.ts': 6,
    'runtime/drivers/docker/images/credential-helpers.ts': 1,
    'runtime/drivers/docker/images/image-pull.ts': 2,
    'runtime/drivers/docker/images/image-requests.ts': 7,
    'runtime/drivers/docker/images/platform-misses.ts': 2,
    'runtime/drivers/docker/images/registry-client.ts': 1,
    'runtime/drivers/docker/network/networks.ts': 1,
    'runtime/drivers/docker/volume-mounts.ts': 1,
    'runtime/drivers/kubernetes/api.ts': 1,
    'runtime/drivers/kubernetes/budgets.ts': 1,
    'runtime/drivers/kubernetes/live-pod.ts': 2,
    'runtime/drivers/kubernetes/rejections.ts': 5,
    'runtime/drivers/kubernetes/usage.ts': 1,
    'runtime/drivers/probe-failure.ts': 2,
  },
  // Node, libraries, the kernel, ssh and firewalls.
  system: {
    'base/storage/disk-full.ts': 1,
    'base/storage/level-storage.ts': 2,
    'features/stacks/compose/source/source.ts': 1,
    'frontends/cli/hints.ts': 4,
    'frontends/cli/program.ts': 1,
    'frontends/cli/run.ts': 1,
    'frontends/docker-api/http/body.ts': 1,
    'frontends/servers/firewall.ts': 5,
    'frontends/servers/inspect.ts': 1,
    'frontends/servers/ssh.ts': 7,
    'frontends/servers/tunnel.ts': 2,
    'model/apps/cron.ts': 1,
    'overlay/transport/ws-transport.ts': 2,
    'runtime/agent/health-probe.ts': 1,
    'runtime/ingress/handles.ts': 1,
    'runtime/ingress/proxy/dialer.ts': 2,
    'runtime/ingress/proxy/http/container-listeners.ts': 1,
    'runtime/ingress/proxy/names/direct-paths.ts': 1,
    'runtime/drivers/net-tools.ts': 1,
    'runtime/drivers/own-chains.ts': 2,
  },
}
