# SPDX-License-Identifier: Apache-2.0
# One image with the shop's three services, for deploy/kubernetes/shop. Build from the root of the repository:
#
#   docker build -f Examples/shop/Dockerfile -t goferbroke/shop:example .

FROM swift:6.3-bookworm AS build
RUN apt-get update \
    && apt-get install -y --no-install-recommends golang-go libc-ares-dev libssl-dev libuv1-dev pkg-config
WORKDIR /src
COPY . .
RUN cd Examples/shop/storefront && CGO_ENABLED=0 go build -buildvcs=false -o /out/shop/storefront
RUN cd Examples/shop/prices && swift build -c release --static-swift-stdlib && strip -o /out/shop/prices .build/release/Prices

FROM debian:12-slim
RUN apt-get update \
    && apt-get install -y --no-install-recommends gunicorn libc-ares2 libssl3 libuv1 \
    && rm -rf /var/lib/apt/lists/*
COPY --from=build /out /
COPY Examples/shop/cart /shop/cart
# The Python client needs no compiled module.
COPY sdk/python/src/goferbroke /shop/python/goferbroke
ENV PYTHONPATH=/shop/python
# The root is read-only when the container runs, so Python could not keep the compiled files.
RUN python3 -m compileall -q /shop
USER 10000:10000
