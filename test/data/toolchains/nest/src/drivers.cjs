module.exports = [require('skein').processDriver()]
