export default { output: 'standalone', ...(process.env.SKEIN_IS === 'external' && { serverExternalPackages: ['skein'] }) }
