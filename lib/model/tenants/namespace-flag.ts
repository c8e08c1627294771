const namespacedCommand =
  /(?<!["'\w])skein (?=(?:certificate|config|duty|job|kv|network|queue|registry|rollout|secret|service|stack|task|volume) [a-z])/g

/** Makes the commands that a message suggests work as typed in a namespace. */
export function withNamespaceFlag(message: string, namespace: string | undefined): string {
  return namespace === undefined ? message : message.replace(namespacedCommand, `skein --namespace ${namespace} `)
}
