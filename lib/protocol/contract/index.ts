/**
 * contract: the API that clients and peers agree on, without its implementation. Each resource, such as services or volumes, has
 * one file with its public types and the declarations of its RPC methods. `cluster.ts` collects them, and `define.ts` explains a
 * declaration. `peers/` has the internal calls between peers.
 *
 * May import: base, wire, model, security. Must never know: how a method is sent or carried out.
 * @module
 */
export {}
