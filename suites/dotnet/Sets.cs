// Keeps sets of numbers in files, and syncs each before it answers.
var builder = WebApplication.CreateBuilder(args);
builder.Logging.AddFilter("Microsoft.AspNetCore", LogLevel.Warning);
var app = builder.Build();
var files = new object();

app.MapPost("/sets/{key}/{value}", (long key, long value) =>
{
    lock (files)
    {
        using var file = File.Open($"/data/{key}", FileMode.Append);
        file.Write(System.Text.Encoding.ASCII.GetBytes($"{value}\n"));
        file.Flush(flushToDisk: true);
    }
});

app.MapGet("/sets/{key}", (long key) =>
{
    lock (files)
    {
        var lines = File.Exists($"/data/{key}") ? File.ReadAllLines($"/data/{key}") : [];
        return lines.Select(long.Parse).ToArray();
    }
});

app.Run("http://0.0.0.0:8080");
