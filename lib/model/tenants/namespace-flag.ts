const namespacedCommand =
  /(?<!["'\w])skein (?=(?:certificate|compose|config|duty|job|kv|network|queue|registry|rollout|secret|service|stack|task|volume) [a-z]|top --service)/g

/** Adds `--namespace` to the `skein` commands that a message suggests, so that they can be pasted as they are. */
export function withNamespaceFlag(message: string, namespace: string | undefined): string {
  return namespace === undefined ? message : message.replace(namespacedCommand, `skein --namespace ${namespace} `)
}
