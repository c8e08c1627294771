# Put the file that `npm pack` makes of skein beside this one.
FROM node:26-alpine
COPY skein-0.11.0.tgz /tmp/
RUN npm install --global /tmp/skein-0.11.0.tgz
