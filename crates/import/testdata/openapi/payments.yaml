openapi: 3.0.3
security: [{ session: [] }]
x-card: &card { content: { application/json: { schema: { $ref: "#/components/schemas/Card" } } } }
paths:
  /payments:
    put:
      summary: Add a payment
      parameters:
        - { name: X-Client, in: header, required: true, schema: { type: string }, example: "till 2 {env.HOME}" }
        - { name: X-Day, in: header, required: true, schema: { type: string, format: date } }
        - { name: shop, in: cookie, required: true, schema: { type: string }, examples: { one: { value: north } } }
      requestBody:
        content:
          application/json:
            example: { currency: EUR, title: Rent, cents: 250 }
            schema:
              oneOf: [{ $ref: "#/components/schemas/Card" }]
              discriminator: { propertyName: method, mapping: { by-card: "#/components/schemas/Card" } }
      responses: { 200: *card }
  /payments/{id}: { get: { responses: { 200: *card } } }
components:
  securitySchemes: { session: { type: apiKey, in: cookie, name: sid } }
  schemas:
    Card:
      required: [method, currency, title, payer]
      properties:
        method: { type: string }
        cents: { type: integer }
        currency: { type: string }
        payer: { type: string, format: phone }
        title: { type: string }
