FROM node:26-alpine
ENV NODE_ENV=production
WORKDIR /app
COPY package.json ./
RUN npm install --no-audit --no-fund
COPY VERSION *.mjs ./
USER node
EXPOSE 3000
CMD ["node", "server.mjs"]
