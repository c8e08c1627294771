// next.config.mjs
export default { serverExternalPackages: ['skein'] }
