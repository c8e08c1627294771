/**
 * Configures and starts the components of a one-node Kubernetes for tests. They run inside a lab, a sandbox of Linux namespaces,
 * and vanish with it.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { selfSigned } from './self-signed.js'

/** See scripts/unpack-kubernetes.sh. */
export const programsDir = process.env.SKEIN_TEST_KUBERNETES ?? '/usr/local/lib/skein-test-kubernetes'
export const home = '/run/lab/kube'
/** The node's address on the bridge of the pods. The API server and the name server listen there. */
export const nodeAddress = '10.88.0.1'
export const server = `https://${nodeAddress}:6443`
export const kubeconfig = `${home}/kubeconfig`
export const containerdSocket = `${home}/containerd.sock`
export const pauseImage = 'localhost/pause:1'
/**
 * One self-signed certificate, with its key, serves as the CA, the servers' and the administrator's certificate, and the token
 * signer.
 */
export const identity = `${home}/identity.pem`
export const authority = `${home}/authority.pem`

const podCidr = '10.88.0.0/22'
const serviceCidr = '10.96.0.0/22'
const etcd = 'http://127.0.0.1:2379'

/** The kubelet would set these for the whole machine, so it is shown private copies with the values that it expects. */
const sysctls = {
  'vm/overcommit_memory': 1,
  'vm/panic_on_oom': 0,
  'kernel/panic': 10,
  'kernel/panic_on_oops': 1,
  'kernel/keys/root_maxkeys': 1_000_000,
  'kernel/keys/root_maxbytes': 25_000_000,
}

/**
 * /var gets tmpfs mounts, because no flag moves all that the kubelet keeps there. The lab's cleanup script removes the cgroups.
 * The pods get the CPU weight of six processes. By default they all share that of one, and starve while other tests run.
 */
const setUp = `set -e
mount -t tmpfs kube /var/lib
mount -t tmpfs kube /var/log
${Object.entries(sysctls)
  .map(([name, value], index) => `echo ${value} > sysctl-${index}; mount --bind sysctl-${index} /proc/sys/${name}`)
  .join('\n')}
mount --make-rshared /
ip link add kube0 address 02:00:00:00:01:fe type bridge
ip addr add ${nodeAddress}/22 dev kube0
ip link set kube0 up
ip route add ${serviceCidr} dev kube0
cd /sys/fs/cgroup
if [ -e cgroup.controllers ]; then mkdir -p "$1"; [ ! -e "$1/cpu.weight" ] || echo 600 > "$1/cpu.weight"; exit; fi
for hierarchy in */; do mkdir -p "$hierarchy$1"; done
[ ! -e "cpu/$1/cpu.shares" ] || echo 6144 > "cpu/$1/cpu.shares"
for file in cpuset.cpus cpuset.mems; do [ ! -e cpuset/$file ] || cat cpuset/$file > "cpuset/$1/$file"; done`

const containerdConfig = `version = 2
root = "${home}/containerd"
state = "/run/containerd-kube"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[grpc]
address = "${containerdSocket}"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "${pauseImage}"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "${programsDir}/cni"
conf_dir = "${home}/cni"
`

const corefile = `cluster.local {
  bind ${nodeAddress}
  kubernetes {
    kubeconfig ${kubeconfig} test
  }
}
. {
  bind ${nodeAddress}
  template ANY ANY {
    rcode NXDOMAIN
  }
}
`

const network = {
  cniVersion: '1.0.0',
  name: 'pods',
  plugins: [
    { type: 'bridge', bridge: 'kube0', isDefaultGateway: true, hairpinMode: true, ipam: { type: 'host-local', subnet: podCidr } },
    { type: 'portmap', capabilities: { portMappings: true } },
  ],
}

const client = {
  apiVersion: 'v1',
  kind: 'Config',
  'current-context': 'test',
  clusters: [{ name: 'test', cluster: { server, 'certificate-authority': authority } }],
  users: [{ name: 'test', user: { 'client-certificate': authority, 'client-key': identity } }],
  contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
}

const kubelet = {
  apiVersion: 'kubelet.config.k8s.io/v1beta1',
  kind: 'KubeletConfiguration',
  address: '127.0.0.1',
  healthzPort: 0,
  tlsCertFile: authority,
  tlsPrivateKeyFile: identity,
  authentication: { x509: { clientCAFile: authority } },
  containerRuntimeEndpoint: `unix://${containerdSocket}`,
  cgroupDriver: 'cgroupfs',
  failCgroupV1: false,
  failSwapOn: false,
  protectKernelDefaults: true,
  oomScoreAdj: 0,
  resolvConf: '',
  volumePluginDir: `${home}/volume-plugins`,
  imageGCHighThresholdPercent: 100,
  localStorageCapacityIsolation: false,
  evictionHard: { 'memory.available': '50Mi' },
  clusterDomain: 'cluster.local',
  clusterDNS: [nodeAddress],
}

const controllerFlags = { kubeconfig, 'secure-port': 0, 'leader-elect': false }

const flags = {
  containerd: { config: `${home}/containerd.toml` },
  etcd: { 'data-dir': `${home}/etcd`, 'listen-client-urls': etcd, 'advertise-client-urls': etcd },
  'kube-apiserver': {
    'etcd-servers': etcd,
    // With etcd before 3.4.31, the cache fails every watch that names no resourceVersion.
    'watch-cache': false,
    'bind-address': nodeAddress,
    'advertise-address': nodeAddress,
    'service-cluster-ip-range': serviceCidr,
    'tls-cert-file': authority,
    'tls-private-key-file': identity,
    'client-ca-file': authority,
    'authorization-mode': 'RBAC',
    'service-account-key-file': authority,
    'service-account-signing-key-file': identity,
    'service-account-issuer': 'https://kubernetes.default.svc',
    'kubelet-client-certificate': authority,
    'kubelet-client-key': identity,
    'kubelet-preferred-address-types': 'Hostname',
  },
  'kube-controller-manager': { ...controllerFlags, 'root-ca-file': authority, 'flex-volume-plugin-dir': kubelet.volumePluginDir },
  'kube-scheduler': controllerFlags,
  kubelet: { kubeconfig, config: `${home}/kubelet.json`, 'hostname-override': 'localhost', 'node-ip': nodeAddress },
  'kube-proxy': {
    kubeconfig,
    'hostname-override': 'localhost',
    'cluster-cidr': podCidr,
    // Any other value changes a setting of the whole machine.
    'conntrack-max-per-core': 0,
    'oom-score-adj': 0,
  },
  coredns: { conf: `${home}/Corefile` },
}

export type Program = keyof typeof flags

export function missingPrograms(): string[] {
  const paths = [...Object.keys(flags), 'kubectl', 'ctr'].map(pathOf)
  return [...paths, `${programsDir}/cni/bridge`].filter((path) => !existsSync(path))
}

export function pathOf(name: string): string {
  return ['containerd', 'ctr'].includes(name) ? `/usr/bin/${name}` : `${programsDir}/bin/${name}`
}

/** Writes the settings, and makes the mounts, the bridge and the control groups. */
export function prepareNode(labName: string): void {
  mkdirSync(`${home}/cni`, { recursive: true })
  const pem = selfSigned(`IP:${nodeAddress},IP:10.96.0.1,DNS:localhost,DNS:kubernetes.default.svc`, 'system:masters')
  const files = {
    [identity]: pem,
    [authority]: pem.slice(pem.indexOf('-----BEGIN CERTIFICATE')),
    [kubeconfig]: JSON.stringify(client),
    [flags.containerd.config]: containerdConfig,
    [flags.coredns.conf]: corefile,
    [flags.kubelet.config]: JSON.stringify({ ...kubelet, cgroupRoot: `/${labName}` }),
    [`${home}/cni/pods.conflist`]: JSON.stringify(network),
  }
  for (const [path, text] of Object.entries(files)) writeFileSync(path, text)
  execFileSync('sh', ['-c', setUp, 'sh', labName], { cwd: home })
}

/** The program does not keep this process alive. */
export function start(name: Program): ChildProcess {
  const log = openSync(`${home}/${name}.log`, 'a')
  const args = Object.entries(flags[name]).map(([flag, value]) => `--${flag}=${value}`)
  // Collecting garbage less often saves CPU time.
  const child = spawn(pathOf(name), args, { env: { PATH: process.env.PATH, GOGC: '400' }, stdio: ['ignore', log, log] })
  closeSync(log)
  child.unref()
  return child
}

export function lastOutputOf(name: Program): string {
  return readFileSync(`${home}/${name}.log`, 'utf8').slice(-2_000)
}
