# From the root of the repository: docker build --file deploy/Dockerfile --tag rumeur .
# The base image needs Node.js 26.7 or later, npm and a POSIX shell.
ARG BASE_IMAGE=node:26-slim

FROM $BASE_IMAGE AS build
WORKDIR /rumeur
COPY package.json package-lock.json .npmrc ./
RUN npm ci --ignore-scripts --no-audit
COPY . .
RUN npm run bundle
# The S3 driver becomes a production dependency, so that its locked version stays in the image.
RUN npm pkg set 'dependencies.@aws-sdk/client-s3=*' \
    && npm pkg delete devDependencies.@aws-sdk/client-s3 peerDependencies.@aws-sdk/client-s3 \
    && npm prune --omit=dev --ignore-scripts --no-audit

FROM $BASE_IMAGE
COPY --from=build /rumeur/node_modules /rumeur/node_modules
COPY --from=build /rumeur/dist/lib /rumeur/dist/lib
COPY --from=build /rumeur/dist/console /rumeur/dist/console
COPY cli.js package.json LICENSE /rumeur/
RUN chmod +x /rumeur/cli.js && ln -s /rumeur/cli.js /usr/local/bin/rumeur \
    && mkdir /data && chown 1000:1000 /data
# Kubernetes can enforce runAsNonRoot only for a numeric user.
USER 1000:1000
# The peer writes only here, so the root file system can be read-only. `import` and `restore` may need /tmp.
VOLUME /data
WORKDIR /data
# A peer that listens beyond loopback enables security, so it accepts only members and clients with a token.
ENV PORT=3001 RUMEUR_HOST=0.0.0.0 RUMEUR_DATA_DIR=/data
EXPOSE 3001
# The check finds the port as `rumeur start` does: RUMEUR_PORT, else rumeur.json, else PORT.
# It uses neither `fetch` nor the CLI, because loading them costs several times as much as starting Node.js.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s \
    CMD ["node", "-e", "const { env } = process; const config = fs.existsSync('rumeur.json') ? require('./rumeur.json') : { port: env.PORT }; const port = Number(env.RUMEUR_PORT) || config.port; http.get({ host: env.RUMEUR_HOST, port, path: '/readyz', headers: { host: 'localhost' } }, ({ statusCode }) => process.exit(statusCode === 200 ? 0 : 1))"]
ENTRYPOINT ["rumeur"]
CMD ["start"]
