/** Keys of the Compose specification that have no effect, each with the reason. A key that is neither here nor read is an error. */
export type IgnoredKeys = Readonly<Record<string, string>>

/** @param reasons Each key is a list of names, separated by spaces. */
function known(reasons: IgnoredKeys): IgnoredKeys {
  return Object.fromEntries(Object.entries(reasons).flatMap(([names, reason]) => names.split(' ').map((name) => [name, reason])))
}

const noPlugins = 'skein runs no Compose plugins or model runners'
const noFixedAddress = 'tasks get new addresses when they are replaced; use the name of the service'

export const knownTopLevelKeys = known({ models: noPlugins })

export const knownServiceKeys = known({
  annotations: 'annotations are not passed to the runtime; use `labels`',
  attach: 'a deploy prints no logs; use `skein service logs`',
  'blkio_config storage_opt': 'disk use is not limited',
  'cgroup cgroup_parent cgroupns_mode isolation runtime userns_mode uts': "the default of the node's engine applies",
  'cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpuset':
    'use `deploy.resources.limits.cpus`',
  credential_spec: 'it applies to Windows containers only',
  develop: 'files are not watched; deploy again after a change',
  device_cgroup_rules: 'name each device under `devices`',
  domainname: 'write the full name in `hostname`',
  external_links: 'join a network of the other service, and use its name',
  mac_address: noFixedAddress,
  'mem_swappiness memswap_limit oom_kill_disable': 'use `deploy.resources.limits.memory`',
  'models provider': noPlugins,
  'post_start pre_stop': 'hooks are not run; use `x-skein-pre-deploy` or the entrypoint',
  pre_start: 'the steps are not run; for a step that must succeed before a new version starts, use `x-skein-pre-deploy`',
  'pull_policy pull_refresh_after': 'skein deploy and skein compose pull resolve the tag, and nodes pull an image that they lack',
  use_api_socket: "mount the engine's socket under `volumes`",
  volume_driver: 'give the volume a `driver` at the top level',
  volumes_from: 'tasks may run on different nodes; name the volumes in both services',
})

/** Alternatives for keys that apply to containers only. */
export const processHints = known({
  build: 'the service runs `command` on the nodes themselves; to build and run a container add `x-skein-driver: docker`',
  cpus: 'use `deploy.resources.limits.cpus`',
  'label_file labels': 'labels of containers; for labels of the service use `deploy.labels`',
  mem_limit: 'use `deploy.resources.limits.memory`',
  mem_reservation: 'use `deploy.resources.reservations.memory`',
  restart: 'use `deploy.restart_policy`',
  scale: 'use `deploy.replicas`',
})

export const knownBuildKeys = known({
  'additional_contexts cache_from cache_to entitlements extra_hosts isolation platforms privileged provenance sbom secrets shm_size ssh tags ulimits':
    'the image is built without this option; if it is needed, build and push the image before the deploy',
})
export const knownDeviceRequestKeys = known({ options: "the engine's driver gets no options" })
export const knownNetworkKeys = known({ 'enable_ipv4 enable_ipv6': 'networks have IPv4 addresses only' })
export const knownIpamKeys = known({ 'driver options': "the engine's default address management applies" })
export const knownAddressKeys = known({ 'aux_addresses gateway ip_range': 'each node divides the subnet itself' })
export const knownNetworkUseKeys = known({
  'driver_opts gw_priority interface_name priority': "the engine sets up a container's interfaces",
  'ipv4_address ipv6_address link_local_ips mac_address': noFixedAddress,
})
export const knownPortKeys = known({ app_protocol: 'connections are passed on without being read' })
export const knownMountKeys = known({ consistency: 'it applies to Docker Desktop only', image: 'images cannot be mounted' })
export const knownBindKeys = known({
  recursive: 'mounts below the source are always included',
  selinux: 'files are not relabelled; label them on the node',
})
export const knownDependencyKeys = known({
  restart: 'a service is not restarted with its dependency; use `skein service restart`',
})
export const knownNowhere: IgnoredKeys = {}
