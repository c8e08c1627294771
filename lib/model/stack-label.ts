/** Names the stack that deployed a service, network, secret or config, as in Swarm. */
export const stackLabel = 'com.docker.stack.namespace'
