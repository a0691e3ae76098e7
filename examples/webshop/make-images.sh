#!/bin/sh
# The images are those of the example `checkout`, which makes them with ../compose/import-image.sh.
exec "$(dirname "$0")/../checkout/make-images.sh"
